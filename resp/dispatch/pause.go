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

// pause is what is in force. Guarded by Dispatcher.mu.
type pause struct {
	user  PauseMode // CLIENT PAUSE
	until time.Time
	timer *time.Timer
	over  chan struct{} // closed at the end of it; nil: there is none
	node  Holder        // who in the node holds writes
	held  aside
	// sentinels are the connections that wait to publish a Sentinel's hello. They are not in held.
	sentinels aside
	draining  int // Sentinel connections that were released and that held still waits for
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
)

// Pause holds clients back for ms milliseconds (CLIENT PAUSE). A longer pause in force stays,
// and so does a stricter mode.
func (d *Dispatcher) Pause(mode PauseMode, ms int64) {
	until := time.Now().Add(time.Duration(ms) * time.Millisecond)
	d.mu.Lock()
	p := &d.mu.pause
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
	p.timer = time.AfterFunc(time.Until(p.until), d.unpauseDue)
	d.setGate(GatePause, true)
	d.mu.Unlock()
}

// unpauseDue is Unpause by a timer, which another Pause may have put off after it went off.
func (d *Dispatcher) unpauseDue() {
	d.mu.Lock()
	if p := &d.mu.pause; p.user != 0 && !time.Now().Before(p.until) {
		d.unpauseLocked()
	}
	d.mu.Unlock()
}

// Unpause ends what Pause began.
func (d *Dispatcher) Unpause() {
	d.mu.Lock()
	d.unpauseLocked()
	d.mu.Unlock()
}

func (d *Dispatcher) unpauseLocked() {
	p := &d.mu.pause
	p.user, p.until = 0, time.Time{}
	if p.over != nil {
		close(p.over)
		p.over = nil
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	d.release()
}

// AwaitUnpaused returns once no CLIENT PAUSE is in force, or when done is closed: a replica does
// not apply what its primary sends during one.
func (d *Dispatcher) AwaitUnpaused(done <-chan struct{}) {
	for Gate(d.gates.Load())&GatePause != 0 {
		d.mu.Lock()
		over := d.mu.pause.over
		d.mu.Unlock()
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
func (d *Dispatcher) Paused() (PauseMode, int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := &d.mu.pause
	if p.user == 0 {
		if p.node != 0 {
			return PauseWrites, 0
		}
		return 0, 0
	}
	return p.user, time.Until(p.until).Milliseconds()
}

// release lets held clients go on as far as the pause in force allows. REQUIRES: d.mu.
func (d *Dispatcher) release() {
	p := &d.mu.pause
	if p.user == 0 && p.node == 0 {
		d.setGate(GatePause, false)
	}
	d.retryPausedLocked()
}

// maxSentinelRounds bounds the event loop rounds for which paused clients wait for a Sentinel's pipeline.
const maxSentinelRounds = 64

func isSentinelHello(argv [][]byte) bool {
	return len(argv) == 3 && string(argv[1]) == "__sentinel__:hello" && command.Is(argv[0], "PUBLISH")
}

// retryPausedLocked retries the calls that a pause has held. Sentinels go first, because a REPLICAOF may be pipelined behind
// a hello, and a write that ran before it would be acknowledged and then lost. REQUIRES: d.mu.
func (d *Dispatcher) retryPausedLocked() {
	p := &d.mu.pause
	sentinels := p.sentinels
	if len(sentinels) == 0 {
		if p.draining == 0 {
			p.held.walkAnew()
		}
		return
	}
	p.sentinels.walkAnew()
	p.draining += len(sentinels)
	for _, c := range sentinels {
		afterPipeline(c, maxSentinelRounds, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			if p.draining--; p.draining == 0 {
				p.held.walkAnew()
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
