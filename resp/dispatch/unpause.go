package dispatch

import "github.com/sextantdb/sextant/resp/command"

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
