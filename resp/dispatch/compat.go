package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
)

// The setters of releases 0.1.0 and 0.2.0. Each changes one part of the admission state, which the next SetAdmission overwrites.

// SetGate closes (on) or opens a gate.
//
// Deprecated: Use SetAdmission or SetProtectedMode.
func (d *Dispatcher) SetGate(g Gate, on bool) {
	d.gates.Set(g, on)
	if g&(GateReadOnly|GatePromoting) != 0 {
		d.gates.NextRoleVersion()
	}
}

// SetMisconf closes GateDisk with the text that clients get, or opens it with "".
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) SetMisconf(text resp.Error) {
	d.gates.SetMisconf(text)
	d.gates.Set(GateDisk, text != "")
}

// SetRedirect closes GateRedirect with the primary's address, or opens it with "".
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) SetRedirect(addr string) {
	d.gates.SetPrimary(addr)
	d.gates.Set(GateRedirect, addr != "")
}

// SetView says whether clients see the keyspace as a primary's or a replica's.
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) SetView(v store.View) {
	d.swapGate(gate.ViewBits, Gate(v)<<gate.ViewShift&gate.ViewBits, 0)
}

// SetLoading closes (on) or opens GateLoading or GateAside. Commands wait for patience before they are refused.
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) SetLoading(g Gate, on bool, patience time.Duration) {
	d.swapGate(g, gateIf(g, on), patience)
}

// SetPromoting makes writes wait while the router already sends them here but the node is still a replica.
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) SetPromoting(on bool) {
	d.swapGate(GatePromoting, gateIf(GatePromoting, on), 0)
	d.gates.NextRoleVersion()
}

// HoldWrites adds or removes one reason to hold writes. With on, it returns when no write is running.
//
// Deprecated: Use SetAdmission and Fence.
func (d *Dispatcher) HoldWrites(who Holder, on bool, nowMs int64) {
	var holds Holder
	if on {
		holds = who
	}
	d.barrier.SwapGates(0, 0, who, holds, 0)
	if on {
		d.Fence(nowMs)
	}
}

func (d *Dispatcher) swapGate(mask, closed Gate, patience time.Duration) {
	d.barrier.SwapGates(mask, closed, 0, 0, patience)
}

func gateIf(g Gate, on bool) Gate {
	if on {
		return g
	}
	return 0
}

// TrackOwnExpiry makes a writable replica delete the keys whose expiry time its own clients have set.
//
// Deprecated: Use SetAdmission.
func (d *Dispatcher) TrackOwnExpiry(on bool) { d.housekeeping.TrackOwnExpiry(on) }
