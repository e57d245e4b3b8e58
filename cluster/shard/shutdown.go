package shard

import (
	"errors"

	"github.com/sextantdb/sextant/cluster/core"
)

// ErrUnsafeShutdown refuses SHUTDOWN SAFE.
var ErrUnsafeShutdown = errors.New("Refusing a SAFE shutdown: this primary owns slots and no replica has taken them over.")

// shutdown is the state of a graceful shutdown; it is zero if none is in progress.
type shutdown struct {
	led      uint64 // Departure.Led
	safe     bool
	stopping bool
}

func (in Leave) apply(c *Controller, e *Effects) {
	if !c.cfg.Cluster || c.startup != started {
		return
	}
	c.shutdown = shutdown{safe: in.Safe && !in.Force}
	if in.OwnsSlots {
		c.shutdown.led = in.Epoch
	}
	e.Admin = &core.Admin{Kind: core.AdminLeave, Handover: !in.Now || in.Failover}
}

func (in Left) apply(c *Controller, e *Effects) {
	if in.OwnsSlots && c.shutdown.safe {
		e.Err = ErrUnsafeShutdown
	}
}

func (Stop) apply(c *Controller, _ *Effects) { c.shutdown.stopping = true }

func (Stay) apply(c *Controller, e *Effects) {
	c.shutdown = shutdown{}
	if c.cfg.Cluster {
		e.Admin = &core.Admin{Kind: core.AdminStay}
	}
}

func (in Stopped) apply(c *Controller, e *Effects) {
	// Incomplete data has no position, and an undecided restore keeps the record that identifies it.
	if !c.cfg.Cluster || c.state.Admission.Loading || c.copy.restoring {
		return
	}
	e.Record = &Departure{Led: c.shutdown.led, Unchanged: c.copy.unchangedAfter(in.Changes), Offset: in.Offset}
	stopped := core.Admin{Kind: core.AdminStopped, Epoch: int64(e.Record.Unchanged)}
	if !c.journal.marker.Marker.IsZero() { // only its author knows where a marker's history ends
		stopped.Final, stopped.Saved = in.Final, in.Saved
	}
	if c.view.Leading || stopped.Epoch != 0 || !stopped.Final.Marker.IsZero() {
		e.Admin = &stopped
	}
}
