package importer

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/split"
)

const (
	// headInterval is how often a follower measures its lag and checks both ends.
	headInterval = 500 * time.Millisecond
	// recopyBackoff times the length of a recopy passes before the next, so that a large key cannot keep the source busy.
	recopyBackoff = 4
)

// follower keeps the target's copy of one source shard current.
//
// Each key on the target is in one of three states. Normally it has the source's value at pos, and commands are replayed on it.
// A stale key has an unknown value, and waits to be read from the source. It is then ahead: it has the value at a later offset,
// and commands up to that offset are skipped. So each command takes effect exactly once.
type follower struct {
	// Safe for concurrent use.
	verifyCopies    bool
	maxAltered      int
	events          chan<- string
	barriers        chan *barrier
	verifyRequested atomic.Bool
	recheck         atomic.Pointer[recheck] // nil unless a cutover is pending
	published       atomic.Pointer[ShardStatus]

	// Owned by run.
	source        *sourceShard
	target        *targetWriter
	status        ShardStatus
	table         split.Table
	pos           follow.Position // all commands up to here are applied or queued in target
	db            int             // selected in the stream
	syncStamp     string          // the source's snapshotStamp before the latest PSYNC
	fullSyncs     int             // since the follower last caught up
	exceptions    replay.Exceptions
	vectors       vectorSets
	rules         seriesrules.Graph // at pos, and any later ones that a copy has shown
	warnedOfRules bool
	indexes       atomic.Pointer[catalog.Catalog] // of the source shard; set by Load, and also read by the importer
	skipped       []string                        // see noteSkipped
	altered       alteredKeys
	differed      map[replay.Key]bool // keys that an earlier verification repaired
	copyOnly      map[replay.Key]bool // keys on which commands are no longer replayed; see repair
	changes       replay.Changes
	unreplicated  replay.Unreplicated
	modules       *replay.Modules
	replayer      *replay.Replayer
	verification  *verification // nil if none is running
}

// barrier asks a follower to apply all that the source has now.
type barrier struct {
	ctx    context.Context
	done   chan ShardStatus // closed if the link breaks first
	offset int64            // owned by the follower
	stamp  string           // the source's vectorStamp; owned by the follower
}

func newFollower(source *sourceShard, target *targetWriter, o *ImportOptions, events chan<- string) *follower {
	f := &follower{source: source, target: target, verifyCopies: !o.NoVerify, maxAltered: o.MaxAltered, events: events, barriers: make(chan *barrier)}
	f.replayer = replay.NewReplayer(&f.exceptions, f.send)
	f.replayer.Groups = f.target.groups
	f.vectors.keys, f.altered = map[replay.Key]bool{}, alteredKeys{}
	f.differed, f.copyOnly = map[replay.Key]bool{}, map[replay.Key]bool{}
	f.status.Addr = source.primary.Addr
	f.publish(phaseConnecting)
	return f
}

func (f *follower) publish(phase string) {
	f.status.Phase = phase
	if phase == phaseConnecting || phase == phaseCopying {
		f.status.LagBytes = -1
	}
	overflow := f.changes.Overflow != nil || f.verification != nil && f.verification.only != nil
	f.status.Unverified, f.status.Altered = f.changes.Len(), len(f.altered)
	if overflow || !f.verifyCopies {
		f.status.Unverified = -1
	}
	f.published.Store(new(f.status))
}

// eventf drops the event if the reporter is behind.
func (f *follower) eventf(format string, args ...any) {
	select {
	case f.events <- f.status.Addr + ": " + fmt.Sprintf(format, args...):
	default:
	}
}

// drain waits for a barrier. Any goroutine may call it.
func (f *follower) drain(ctx context.Context) (ShardStatus, error) {
	b := &barrier{ctx: ctx, done: make(chan ShardStatus, 1)}
	for requests := f.barriers; ; requests = nil {
		select {
		case requests <- b:
		case status, ok := <-b.done:
			if !ok || status.Phase == phaseVerifying {
				return status, errors.New("the replication link was interrupted")
			}
			return status, nil
		case <-ctx.Done():
			return ShardStatus{}, errors.New("the target or one of its replicas has not caught up")
		}
	}
}

// pacing is the schedule of one call of Consume.
type pacing struct {
	head                 int64 // the source's offset at the last poll
	caughtUp             bool  // the follower is less than one headInterval behind
	nextPoll, nextRecopy time.Time
	barrier              *barrier
}

// Consume implements follow.Consumer.
func (f *follower) Consume(ctx context.Context, batches <-chan []replay.Command) (err error) {
	// Redis 7.0 lacks NO-TOUCH, which keeps our reads out of the eviction statistics.
	if _, err := f.source.primary.Exchange(ctx, session.ReplyTimeout, []string{"CLIENT", "NO-TOUCH", "ON"}); err != nil {
		return err
	}
	p := &pacing{head: f.pos.Offset + 1}
	defer func() {
		if p.barrier != nil {
			close(p.barrier.done)
		}
	}()
	wake := time.NewTimer(0)
	defer wake.Stop()
	for err == nil {
		select {
		case batch, ok := <-batches:
			if !ok {
				return nil
			}
			for range len(batches) {
				batch = append(batch, <-batches...)
			}
			err = f.apply(ctx, batch)
		case p.barrier = <-f.barriers:
			err = f.placeBarrier(ctx, p.barrier)
			p.nextPoll = time.Now().Add(headInterval) // the barrier makes the same checks
		case <-wake.C:
		}
		if err == nil {
			err = f.maintain(ctx, p)
		}
		if v := f.verification; v != nil && len(v.expected) == 0 {
			wake.Reset(0)
		} else {
			wake.Reset(session.PollInterval)
		}
	}
	return err
}

// placeBarrier reads the source's position in one round trip.
func (f *follower) placeBarrier(ctx context.Context, b *barrier) (err error) {
	defer f.source.primary.DiscardPrefetched()
	if err = f.source.prefetchHead(ctx, stampQuery, countersQuery); err != nil {
		return err
	}
	if b.stamp, err = f.source.vectorStamp(ctx); err == nil {
		b.offset, err = f.sampleHead(ctx)
	}
	return err
}

// maintain does the work that is due between two batches of the stream.
func (f *follower) maintain(ctx context.Context, p *pacing) (err error) {
	if err := f.flush(ctx); err != nil {
		return err
	}
	if began := time.Now(); began.After(p.nextRecopy) || f.exceptions.StaleCount() >= flushCommands {
		if err := f.recopy(ctx); err != nil {
			return err
		}
		p.nextRecopy = time.Now().Add(max(session.PollInterval, recopyBackoff*time.Since(began)))
	}
	if time.Now().After(p.nextPoll) {
		p.caughtUp = f.pos.Offset >= p.head
		if err := f.target.check(ctx); err != nil {
			return err
		}
		if p.head, err = f.source.head(ctx); err != nil {
			return err
		}
		f.status.LagBytes, p.nextPoll = max(p.head-f.pos.Offset, 0), time.Now().Add(headInterval)
	}
	if p.caughtUp {
		f.fullSyncs = 0
	}
	if err := f.verify(ctx); err != nil {
		return err
	}
	if err := f.scheduleRecheck(ctx); err != nil {
		return err
	}
	switch {
	case f.verification != nil && f.verification.recheck == nil:
		f.publish(phaseVerifying)
	case p.caughtUp:
		f.publish(phaseReady)
	default:
		f.publish(phaseCatchingUp)
	}
	return f.passBarrier(ctx, p)
}

func (f *follower) passBarrier(ctx context.Context, p *pacing) error {
	if b := p.barrier; b == nil || b.ctx.Err() != nil || f.pos.Offset < b.offset {
		return nil
	}
	if v := f.verification; v != nil && v.recheck != nil && v.recheck.pauseDeadline.Load() != nil {
		return nil
	}
	f.vectors.refresh(p.barrier.stamp, &f.exceptions)
	if err := f.recopy(ctx); err != nil {
		return err
	}
	if done, err := f.target.replicated(ctx); err != nil || !done {
		return err
	}
	f.status.LagBytes, p.nextPoll = 0, time.Now().Add(headInterval)
	f.publish(f.status.Phase)
	p.barrier.done <- f.status
	p.barrier = nil
	return nil
}
