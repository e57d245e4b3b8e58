package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// Admission is the part of the gates that depends on the node's role and health. The zero value is a healthy primary.
type Admission struct {
	Loading, LoadingAside bool // GateLoading and GateAside
	// LoadPatience is how long commands wait after the start of a load before they are refused.
	LoadPatience time.Duration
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
	// MixedReleases closes GateMixedReleases: a member of the cluster runs a release before 0.3.0. SetFeatureLevel covers all releases.
	MixedReleases bool
	// Standby refuses writes on every node, and leaves expiry and eviction to the cluster whose archive this one follows.
	Standby bool
}

// admissionGates are the gates that SetAdmission controls.
const admissionGates = gate.Loads | GateReadOnly | GatePromoting | GateStale | GateReplicas | GateDisk | GateRedirect | GateMixedReleases |
	gate.Standby | gate.ViewBits | gate.RoleVersionBits

// SetAdmission replaces the admission state in one atomic step. It does not wait for running commands, so the caller
// may hold stripes. Calls must not overlap.
func (d *Dispatcher) SetAdmission(a Admission) {
	closed := Gate(a.RoleVersion) << gate.RoleVersionShift
	for _, g := range [...]struct {
		gate Gate
		on   bool
	}{
		{GateLoading, a.Loading}, {GateAside, a.LoadingAside}, {Gate(store.ViewReplica) << gate.ViewShift, a.Replica},
		{GateReadOnly, a.ReadOnly}, {GatePromoting, a.Promoting}, {GateStale, a.Stale}, {GateReplicas, a.FewReplicas},
		{GateDisk, a.Misconf != ""}, {GateRedirect, a.Redirect != ""}, {GateMixedReleases, a.MixedReleases}, {gate.Standby, a.Standby},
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
	d.barrier.SwapGates(admissionGates, closed, barrier.AllHolders, a.Holds, a.LoadPatience)
}

// SetProtectedMode applies protected-mode.
func (d *Dispatcher) SetProtectedMode(on bool) { d.gates.Set(GateProtected, on) }

// SetFeatureLevel refuses the commands and data types that need a higher level. The initial level is feature.Latest.
func (d *Dispatcher) SetFeatureLevel(l feature.Level) { d.gates.SetLevel(l) }

// AllowSeries says whether all members of the cluster can load time series.
//
// Deprecated: use SetFeatureLevel.
func (d *Dispatcher) AllowSeries(allowed bool) {
	if allowed {
		d.SetFeatureLevel(feature.Latest)
	} else {
		d.SetFeatureLevel(value.TimeSeries.Level() - 1)
	}
}

// FeatureLevel returns the level that limits the running call. The replication stream and the AOF are never refused.
func (w *worker) FeatureLevel() feature.Level {
	if w.client.policy.anyFormat {
		return feature.Latest
	}
	return w.d.gates.Closed().Level()
}

// MixedReleases implements command.FeatureGate, which a released handler may assert.
func (w *worker) MixedReleases() bool { return w.FeatureLevel() == 0 }

// dependsOnRole reports whether a refusal may no longer apply when the current pause ends.
func dependsOnRole(refusal resp.Error, gates Gate) bool {
	return refusal.Code() == resp.Redirect || gates&GatePromoting != 0 && refusal == resp.ErrReadOnly
}
