package barrier

import (
	"time"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

// Redis does not read requests during a short load, so its clients never see LOADING for a small data set. To match that, commands
// wait at the beginning of a load: at startup, in a full sync and in DEBUG RELOAD.

// beginPatienceLocked opens gate.Fresh after patience, unless the load ends first.
func (b *Barrier) beginPatienceLocked(patience time.Duration) {
	var t *time.Timer
	t = time.AfterFunc(patience, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.mu.patience == t {
			b.gates.Set(gate.Fresh, false)
			b.endPatienceLocked()
		}
	})
	b.mu.patience = t
}

// endPatienceLocked retries the commands that wait for a load.
func (b *Barrier) endPatienceLocked() {
	if b.mu.patience == nil {
		return
	}
	b.mu.patience.Stop()
	b.mu.patience = nil
	b.wakeLocked(loadChanged)
}
