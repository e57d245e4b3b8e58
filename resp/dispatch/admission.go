package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
)

// Admission is the part of the gates that depends on the node's role and health. The zero value is a healthy primary.
type Admission struct {
	Loading, LoadingInBackground bool // GateLoading and GateAside
	// LoadTimeout is how long commands wait after the start of a load before they are refused.
	LoadTimeout time.Duration
	// Replica hides expired keys instead of deleting them. Unless ReadOnly is set, keys whose expiry
	// time a client of this node has set are still deleted.
	Replica     bool
	ReadOnly    bool       // GateReadOnly
	Promoting   bool       // GatePromoting
	Stale       bool       // GateStale
	FewReplicas bool       // GateReplicas
	Misconf     resp.Error // closes GateDisk unless empty
	Redirect    string     // the primary's address; closes GateRedirect unless empty
	Holds       Holder     // writes wait; call Fence to wait for those that are running
	// RoleVersion must change when a READONLY refusal becomes void. A request that was refused under
	// another version is admitted again after routing.
	RoleVersion uint8
	// Standby refuses writes on every node, and leaves expiry and eviction to the cluster whose archive this one follows.
	Standby bool
}

// admissionGates are the gates that SetAdmission controls.
const admissionGates = gate.Loads | GateReadOnly | GatePromoting | GateStale | GateReplicas | GateDisk | GateRedirect |
	gate.Standby | gate.ViewBits | gate.RoleVersionBits

// SetAdmission replaces the admission state in one atomic step. It does not wait for running commands, so the caller
// may hold stripes. Calls must not overlap.
func (d *Dispatcher) SetAdmission(a Admission) {
	closed := Gate(a.RoleVersion) << gate.RoleVersionShift
	for _, g := range [...]struct {
		gate Gate
		on   bool
	}{
		{GateLoading, a.Loading}, {GateAside, a.LoadingInBackground}, {Gate(store.ViewReplica) << gate.ViewShift, a.Replica},
		{GateReadOnly, a.ReadOnly}, {GatePromoting, a.Promoting}, {GateStale, a.Stale}, {GateReplicas, a.FewReplicas},
		{GateDisk, a.Misconf != ""}, {GateRedirect, a.Redirect != ""}, {gate.Standby, a.Standby},
	} {
		if g.on {
			closed |= g.gate
		}
	}
	if a.Misconf != "" {
		d.gates.SetMisconf(a.Misconf)
	}
	if a.Redirect != "" {
		d.gates.SetPrimary(a.Redirect)
	}
	d.housekeeping.TrackOwnExpiry(a.Replica && !a.ReadOnly)
	d.barrier.SwapGates(admissionGates, closed, a.Holds, a.LoadTimeout)
}

// SetProtectedMode applies protected-mode.
func (d *Dispatcher) SetProtectedMode(on bool) { d.gates.Set(GateProtected, on) }

// SetFeatureLevel refuses the commands that need a higher level. The initial level is feature.Latest.
func (d *Dispatcher) SetFeatureLevel(l feature.Level) { d.gates.SetLevel(l) }

// FeatureLevel returns the level that limits the running call. The replication stream and the AOF are never refused.
func (w *worker) FeatureLevel() feature.Level {
	if w.client.policy.anyFormat {
		return feature.Latest
	}
	return w.d.gates.Closed().Level()
}

// refuseLevel applies the cluster's feature level to a call. EXEC is refused if the level has fallen since a command was queued.
func refuseLevel(s *session.Session, cmd *command.Command, level feature.Level) resp.Error {
	if cmd.Flags&command.Queued != 0 && level < feature.Latest {
		for _, q := range s.Queue() {
			if err := q.Cmd.(*command.Command).RefuseAt(level); err != "" {
				return err
			}
		}
	}
	return cmd.RefuseAt(level)
}

// dependsOnRole reports whether a refusal may no longer apply when the current pause ends.
func dependsOnRole(refusal resp.Error, gates Gate) bool {
	return refusal.Code() == resp.Redirect || gates&GatePromoting != 0 && refusal == resp.ErrReadOnly
}
