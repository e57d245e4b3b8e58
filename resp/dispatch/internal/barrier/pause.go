package barrier

import (
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

// PauseMode says which calls wait while clients are paused.
type PauseMode uint8

const (
	// PauseWrites holds back what may change the data set or the stream.
	PauseWrites PauseMode = iota + 1
	// PauseAll holds back everything.
	PauseAll
)

// pause is the state of CLIENT PAUSE and of the node's own holds on writes. Guarded by Barrier.mu.
type pause struct {
	user     PauseMode // CLIENT PAUSE
	until    time.Time
	timer    *time.Timer
	over     chan struct{} // closed when CLIENT PAUSE ends; nil without one
	node     Holder
	draining int // Sentinel connections that were released and that the other clients still wait for
}

func (p *pause) active() Reasons {
	return allPaused.When(p.user >= PauseAll) | writesPaused.When(p.user != 0 || p.node != 0) |
		PrimaryChanging.When(p.node&(HoldHandover|holdPromotion|HoldMarker) != 0)
}

// Holder is a set of reasons for which the node pauses all writes. It is unrelated to Hold.
type Holder uint8

const (
	HoldHandover  Holder = 1 << iota // the shard is being handed over to a replica
	HoldShutdown                     // the node is about to end
	HoldFailover                     // FAILOVER waits for a replica to have everything
	HoldFlush                        // CLUSTER RESET is about to delete the keys
	holdPromotion                    // follows gate.Promoting
	HoldMarker                       // a new primary has yet to append its marker
)

// Pause holds clients back for ms milliseconds (CLIENT PAUSE). A longer pause in force stays,
// and so does a stricter mode.
func (b *Barrier) Pause(mode PauseMode, ms int64) {
	until := time.Now().Add(time.Duration(ms) * time.Millisecond)
	b.mu.Lock()
	p := &b.mu.pause
	p.user = max(p.user, mode)
	if until.After(p.until) {
		p.until = until
	}
	if p.over == nil {
		p.over = make(chan struct{})
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.timer = time.AfterFunc(time.Until(p.until), b.unpauseDue)
	b.gates.Set(gate.Pause, true)
	b.mu.Unlock()
}

// unpauseDue is Unpause by a timer, which another Pause may have put off after it went off.
func (b *Barrier) unpauseDue() {
	b.mu.Lock()
	if p := &b.mu.pause; p.user != 0 && !time.Now().Before(p.until) {
		b.unpauseLocked()
	}
	b.mu.Unlock()
}

// Unpause ends what Pause began.
func (b *Barrier) Unpause() {
	b.mu.Lock()
	b.unpauseLocked()
	b.mu.Unlock()
}

func (b *Barrier) unpauseLocked() {
	p := &b.mu.pause
	p.user, p.until = 0, time.Time{}
	if p.over != nil {
		close(p.over)
		p.over = nil
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	if p.node == 0 {
		b.gates.Set(gate.Pause, false)
	}
	b.retryPausedLocked()
}

// AwaitUnpaused returns once no CLIENT PAUSE is in force, or when done is closed: a replica does
// not apply what its primary sends during one.
func (b *Barrier) AwaitUnpaused(done <-chan struct{}) {
	for b.gates.Closed()&gate.Pause != 0 {
		b.mu.Lock()
		over := b.mu.pause.over
		b.mu.Unlock()
		if over == nil {
			return
		}
		select {
		case <-over:
		case <-done:
			return
		}
	}
}

// Paused tells the mode in force and how many ms it lasts yet (for INFO).
func (b *Barrier) Paused() (PauseMode, int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &b.mu.pause
	if p.user == 0 {
		if p.node != 0 {
			return PauseWrites, 0
		}
		return 0, 0
	}
	return p.user, time.Until(p.until).Milliseconds()
}

// Holders returns the parts of the node that hold writes back.
func (b *Barrier) Holders() Holder {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.pause.node
}

// retryPausedLocked retries the calls that a pause has held. Sentinels go first, because a REPLICAOF may be pipelined behind
// a hello, and a write that ran before it would be acknowledged and then lost. REQUIRES: b.mu.
func (b *Barrier) retryPausedLocked() {
	p := &b.mu.pause
	sentinels := b.wakeLocked(pauseEnding)
	p.draining += len(sentinels)
	if p.draining == 0 {
		b.wakeLocked(pauseEnded)
	}
	for _, s := range sentinels {
		s.c.Client.AfterPipeline(func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			p.draining--
			if p.draining == 0 {
				b.wakeLocked(pauseEnded)
			}
		})
	}
}

// SwapGates gives the gates in mask the values in closed, and replaces the holders, in one atomic step. It then
// retries the commands that waited for the old state.
func (b *Barrier) SwapGates(mask, closed gate.Set, holds Holder, timeout time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, p := b.gates.Closed(), &b.mu.pause
	next := old&^mask | closed
	holds &^= holdPromotion
	if next&gate.Promoting != 0 {
		holds |= holdPromotion
	}
	released := p.node&^holds != 0
	p.node = holds
	mask |= gate.Pause
	if p.user != 0 || holds != 0 {
		closed |= gate.Pause
	}
	loadDiffers, loadBegan := (old^next)&gate.Loads != 0, next&^old&gate.Loads != 0
	if loadDiffers {
		mask |= gate.Fresh
	}
	if loadBegan {
		closed |= gate.Fresh
	}
	b.gates.Replace(mask, closed) // the gates outside mask change without b.mu
	if loadDiffers {
		b.stopLoadTimerLocked()
	}
	if loadBegan {
		b.startLoadTimerLocked(timeout)
	}
	if released {
		b.retryPausedLocked()
	}
}
