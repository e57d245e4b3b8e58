package feed

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/split"
)

const (
	lookupInterval = 250 * time.Millisecond
	// The chunks of all shards share chunkBudget. A stream holds about five chunks, or one unit if that is larger.
	chunkBudget        = 8 << 20
	minChunk, maxChunk = 64 << 10, 2 << 20
)

// Reader yields the cuts of a cluster. One goroutine calls Next and Close.
type Reader struct {
	source *source
	stop   context.CancelFunc
	acks   acker
	pos    Position
	logs   journals
}

// source is what the goroutines of a Reader share.
type source struct {
	// Immutable.
	cluster  Cluster
	archive  string
	keys     split.Table
	lifetime context.Context

	workers    sync.WaitGroup
	chunkBytes atomic.Int64
	lookup     atomic.Pointer[lookup]
	waiting    atomic.Pointer[wait] // nil unless Next waits for a chunk
}

// lookup is the last known members, and the error of the last attempt to update them.
type lookup struct {
	*members
	err error
}

type wait struct {
	stream *stream
	since  time.Time
	reason string
}

// Open returns a Reader that continues from a position. ctx applies only to Open.
func Open(ctx context.Context, c Cluster, from Position) (*Reader, error) {
	if err := from.Validate(); err != nil {
		return nil, err
	}
	s, watched := &source{cluster: c, archive: from.Archive}, &directory{remote: c.remote(), seeds: c.Seeds, archive: from.Archive}
	err := retry(ctx, c, func(ctx context.Context, d *directory, m *members) error {
		commands, err := caller(d.remote, m.entry, readTimeout)(ctx, "COMMAND")
		s.keys, watched.known = split.NewTable(commands), d.known
		s.lookup.Store(&lookup{members: m})
		return err
	})
	if err != nil {
		return nil, err
	}
	r := &Reader{source: s, pos: from, acks: acker{source: s, wake: make(chan struct{}, 1)}, logs: journals{source: s, streams: map[string]*stream{}}}
	s.lifetime, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.workers.Go(func() { s.watch(watched) })
	s.workers.Go(r.acks.run)
	return r, nil
}

// watch polls, because nodes do not announce a change of the topology to clients.
func (s *source) watch(d *directory) {
	defer d.remote.Disconnect()
	for sleep.For(s.lifetime, lookupInterval) {
		m, err := d.lookup(s.lifetime)
		if err != nil {
			m = s.lookup.Load().members
		}
		s.lookup.Store(&lookup{m, err})
	}
}

// Next emits the effects of the next tick, and returns the cut at its end. An effect is valid only during the call of emit. Next
// waits while a shard is unavailable. After an error, discard the tick's effects and close the Reader.
func (r *Reader) Next(ctx context.Context, emit func(*Effect) error) (Position, error) {
	if err := errors.Join(ctx.Err(), r.source.lifetime.Err()); err != nil {
		return r.pos, err
	}
	if r.acks.skewed.Load() { // the cuts would lack the recent writes of the shard that is ahead
		return r.pos, errors.New("the clocks of the primaries differ by more than 30 seconds")
	}
	r.logs.ctx = ctx
	r.source.chunkBytes.Store(int64(min(max(chunkBudget/len(r.pos.Shards), minChunk), maxChunk)))
	var err error
	if r.pos, err = cut.Next(r.pos, &r.logs, emit, 0); err != nil {
		r.stop()
	}
	r.logs.prune(r.pos)
	return r.pos, err
}

// Ack lets the nodes free their journals before stored, and tells them that the archive is complete through a tick. Any goroutine
// may call it, and it does not block.
func (r *Reader) Ack(stored Position, through Tick) { r.acks.set(stored, through) }

// Waiting says what Next is waiting for, if that has lasted a second, or returns "". Any goroutine may call it.
func (r *Reader) Waiting() string { return r.source.describeWait() }

func (s *source) describeWait() string {
	w := s.waiting.Load()
	if w == nil || time.Since(w.since) < time.Second {
		return ""
	}
	reason := w.reason
	if failure := w.stream.failure.Load(); failure != nil {
		reason = *failure
	}
	return fmt.Sprintf("shard %.8s (%s): %s", w.stream.shard, s.lookup.Load().primaries[w.stream.shard], reason)
}

// Close ends the Reader's connections.
func (r *Reader) Close() {
	r.stop()
	r.source.workers.Wait()
}

// journals implements cut.Journals. The caller of Next owns it.
type journals struct {
	source  *source
	ctx     context.Context // of the running Next
	streams map[string]*stream
	scout   *stream // peeks further ahead than a stream may buffer
}

func (j *journals) Read(shard string, at cut.Cursor, tick Tick) (*cut.Unit, error) {
	s := j.streams[shard]
	if s == nil || !s.continues(at) {
		s.close()
		s = j.source.openStream(shard, at)
		j.streams[shard] = s
	}
	s.discard(at)
	return s.unit(j.ctx, at, tick)
}

func (j *journals) Peek(shard string, at cut.Cursor) (*cut.Unit, error) {
	s := j.streams[shard]
	if at.Offset-s.start.Offset > j.source.chunkBytes.Load() {
		if j.scout == nil || j.scout.shard != shard {
			j.scout.close()
			j.scout = j.source.openStream(shard, at)
		}
		s = j.scout
		s.discard(at)
	}
	return s.unit(j.ctx, at, math.MaxInt64)
}

// prune closes the streams that the next tick does not need.
func (j *journals) prune(pos Position) {
	j.source.waiting.Store(nil)
	j.scout.close()
	j.scout = nil
	for id, s := range j.streams {
		if shard := pos.Shard(id); shard == nil || shard.Retired != 0 {
			s.close()
			delete(j.streams, id)
		}
	}
}
