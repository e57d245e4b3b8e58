package dispatch

import "github.com/sextantdb/sextant/resp"

// SetPromoting makes writes wait while the router already sends them here but the node is still a replica, whose journal would not
// replicate them. Unlike HoldWrites it does not wait for running commands, so the caller may hold stripes. Calls must not overlap.
func (d *Dispatcher) SetPromoting(on bool) {
	if on == (Gate(d.gates.Load())&GatePromoting != 0) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.SetGate(GatePromoting, on)
	if on {
		d.mu.pause.node |= holdPromotion
		d.SetGate(GatePause, true)
	} else {
		d.mu.pause.node &^= holdPromotion
		d.release()
	}
}

// dependsOnRole reports whether a refusal may no longer apply when the current pause ends.
func dependsOnRole(refusal resp.Error, gates Gate) bool {
	return refusal.Code() == resp.Redirect || gates&GatePromoting != 0 && refusal == resp.ErrReadOnly
}
