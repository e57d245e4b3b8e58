package barrier

import (
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

// Redis does not read requests during a short load, so its clients never see LOADING for a small data set. To match that, commands
// wait at the beginning of a load: at startup, in a full sync and in DEBUG RELOAD.

// startLoadTimerLocked opens gate.Fresh after waitTimer, unless the load ends first.
func (b *Barrier) startLoadTimerLocked(timeout time.Duration) {
	var t *time.Timer
	t = time.AfterFunc(timeout, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.mu.waitTimer == t {
			b.gates.Set(gate.Fresh, false)
			b.stopLoadTimerLocked()
		}
	})
	b.mu.waitTimer = t
}

// stopLoadTimerLocked retries the commands that wait for a load.
func (b *Barrier) stopLoadTimerLocked() {
	if b.mu.waitTimer == nil {
		return
	}
	b.mu.waitTimer.Stop()
	b.mu.waitTimer = nil
	b.wakeLocked(loadChanged)
}
