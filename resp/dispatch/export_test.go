package dispatch

import (
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
)

// Scripts is how many scripts run or are about to.
func (d *Dispatcher) Scripts() int64 { return d.scripts.Running() }

// Owed is how many keys l's worker serves later because a script holds their stripes. On l.
func (d *Dispatcher) Owed(l *server.Loop) int { return d.workers[l.Index()].waker.Owed() }

// EffectsBytes is the memory that l's worker keeps for effects. On l.
func (d *Dispatcher) EffectsBytes(l *server.Loop) int {
	return cap(d.workers[l.Index()].ctx.Effects.Buf)
}

// ParkedTimeouts returns the timeout in milliseconds of each client that waits for keys.
func (d *Dispatcher) ParkedTimeouts() (ms []int64) {
	var x store.Txn
	x.BeginAll(d.store, 0)
	defer x.End()
	d.blocked.Remove(func(t *blocking.Ticket) bool {
		ms = append(ms, t.TimeoutMs())
		return false
	})
	return ms
}
