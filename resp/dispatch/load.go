package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp/command"
)

// Most data sets are loaded in no time. Redis stands still meanwhile and looks at its clients again only when a load takes
// longer, so that nobody is told LOADING for a small one. Here calls wait at the beginning of a load, be it the start of the
// node, a full sync or DEBUG RELOAD: all of them, or, while old data is served beside it, those that would be in its way.

// loading is what waits for a load. Guarded by Dispatcher.mu.
type loading struct {
	patience *time.Timer // nil: it is at its end, or nothing is being loaded
	held     aside
}

// beginPatience opens GateFresh after patience, unless the load ends first. REQUIRES: d.mu.
func (d *Dispatcher) beginPatience(patience time.Duration) {
	l := &d.mu.loading
	var t *time.Timer
	t = time.AfterFunc(patience, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if l.patience == t {
			d.setGate(GateFresh, false)
			d.endPatience()
		}
	})
	l.patience = t
}

// endPatience retries the calls that wait for a load. REQUIRES: d.mu.
func (d *Dispatcher) endPatience() {
	l := &d.mu.loading
	if l.patience == nil {
		return
	}
	l.patience.Stop()
	l.patience = nil
	l.held.walkAnew()
}

// concernsLoad reports whether a call is one that waits at the beginning of a load. What comes while a script of the same loop
// runs over its time is not: it could not go on before the script's end, which it may be about to ask for.
func (w *worker) concernsLoad(c *client, flags command.Flags, g Gate) bool {
	return c.policy.checked && !w.within && (g&GateLoading != 0 || flags&command.NoAsyncLoading != 0)
}

// awaitLoad sets a call aside, unless the patience with the load has ended meanwhile.
func (w *worker) awaitLoad(c *client, argv [][]byte) bool {
	w.d.mu.Lock()
	defer w.d.mu.Unlock()
	l := &w.d.mu.loading
	if l.patience == nil {
		return false
	}
	w.setAside(c, argv)
	l.held.add(c)
	return true
}
