package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/command"
)

// PauseMode says which calls wait while clients are paused.
type PauseMode uint8

const (
	// PauseWrites holds back what may change the data set or the stream.
	PauseWrites PauseMode = iota + 1
	// PauseAll holds back everything.
	PauseAll
)

// pause is the state of CLIENT PAUSE and of the node's own holds on writes. Guarded by barrier.mu.
type pause struct {
	user     PauseMode // CLIENT PAUSE
	until    time.Time
	timer    *time.Timer
	over     chan struct{} // closed when CLIENT PAUSE ends; nil without one
	node     Holder
	draining int // Sentinel connections that were released and that the other clients still wait for
}

func (p *pause) reasons() reasons {
	return allPaused.when(p.user >= PauseAll) | writesPaused.when(p.user != 0 || p.node != 0) |
		primaryChanging.when(p.node&(HoldHandover|holdPromotion|HoldMarker) != 0)
}

// Holder is one who may hold writes back independently of the others.
type Holder uint8

const (
	HoldHandover  Holder = 1 << iota // the shard is being handed over to a replica
	HoldShutdown                     // the node is about to end
	HoldFailover                     // FAILOVER waits for a replica to have everything
	HoldFlush                        // CLUSTER RESET is about to delete the keys
	holdPromotion                    // follows GatePromoting
	HoldMarker                       // a new primary has yet to append its marker

	allHolders = ^Holder(0)
)

// Pause holds clients back for ms milliseconds (CLIENT PAUSE). A longer pause in force stays,
// and so does a stricter mode.
func (b *barrier) Pause(mode PauseMode, ms int64) {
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
	b.gates.set(GatePause, true)
	b.mu.Unlock()
}

// unpauseDue is Unpause by a timer, which another Pause may have put off after it went off.
func (b *barrier) unpauseDue() {
	b.mu.Lock()
	if p := &b.mu.pause; p.user != 0 && !time.Now().Before(p.until) {
		b.unpauseLocked()
	}
	b.mu.Unlock()
}

// Unpause ends what Pause began.
func (b *barrier) Unpause() {
	b.mu.Lock()
	b.unpauseLocked()
	b.mu.Unlock()
}

func (b *barrier) unpauseLocked() {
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
		b.gates.set(GatePause, false)
	}
	b.retryPausedLocked()
}

// AwaitUnpaused returns once no CLIENT PAUSE is in force, or when done is closed: a replica does
// not apply what its primary sends during one.
func (b *barrier) AwaitUnpaused(done <-chan struct{}) {
	for b.gates.closed()&GatePause != 0 {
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
func (b *barrier) Paused() (PauseMode, int64) {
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

// holders returns the parts of the node that hold writes back.
func (b *barrier) holders() Holder {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.pause.node
}

// maxSentinelRounds bounds the event loop rounds for which paused clients wait for a Sentinel's pipeline.
const maxSentinelRounds = 64

func isSentinelHello(argv [][]byte) bool {
	return len(argv) == 3 && string(argv[1]) == "__sentinel__:hello" && command.Is(argv[0], "PUBLISH")
}

// retryPausedLocked retries the calls that a pause has held. Sentinels go first, because a REPLICAOF may be pipelined behind
// a hello, and a write that ran before it would be acknowledged and then lost. REQUIRES: b.mu.
func (b *barrier) retryPausedLocked() {
	p := &b.mu.pause
	sentinels := b.wakeLocked(pauseEnding)
	if p.draining += len(sentinels); p.draining == 0 {
		b.wakeLocked(pauseEnded)
	}
	for _, s := range sentinels {
		afterPipeline(s.c, maxSentinelRounds, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			if p.draining--; p.draining == 0 {
				b.wakeLocked(pauseEnded)
			}
		})
	}
}

// afterPipeline calls done on c's loop once c has executed its buffered requests, cannot execute them, or has had that many rounds.
func afterPipeline(c *client, rounds int, done func()) {
	c.conn.Loop().Post(func() {
		if rounds == 0 || c.conn.Closing() || c.conn.Paused() || c.conn.Numbers().Qbuf == 0 {
			done()
			return
		}
		afterPipeline(c, rounds-1, done)
	})
}
