package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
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
	// MixedReleases closes GateMixedReleases: a member of the cluster runs an earlier release.
	MixedReleases bool
	// Standby refuses writes on every node, and leaves expiry and eviction to the cluster whose archive this one follows.
	Standby bool
}

// The gate word also carries the clients' store.View and Admission.RoleVersion, so that they change with the gates.
const (
	viewShift             = 22
	roleVersionShift      = 24
	viewBits         Gate = 3 << viewShift
	roleVersionBits  Gate = 0xff << roleVersionShift

	loadGates      = GateLoading | GateAside
	admissionGates = loadGates | GateReadOnly | GatePromoting | GateStale | GateReplicas | GateDisk | GateRedirect | GateMixedReleases |
		gateStandby | viewBits | roleVersionBits
)

// SetAdmission replaces the admission state in one atomic step. It does not wait for running commands, so the caller
// may hold stripes. Calls must not overlap.
func (d *Dispatcher) SetAdmission(a Admission) {
	closed := Gate(a.RoleVersion) << roleVersionShift
	for _, g := range [...]struct {
		gate Gate
		on   bool
	}{
		{GateLoading, a.Loading}, {GateAside, a.LoadingAside}, {Gate(store.ViewReplica) << viewShift, a.Replica},
		{GateReadOnly, a.ReadOnly}, {GatePromoting, a.Promoting}, {GateStale, a.Stale}, {GateReplicas, a.FewReplicas},
		{GateDisk, a.Misconf != ""}, {GateRedirect, a.Redirect != ""}, {GateMixedReleases, a.MixedReleases}, {gateStandby, a.Standby},
	} {
		if g.on {
			closed |= g.gate
		}
	}
	// A text is stored before its gate closes and is never cleared, because a request may have read the gate earlier.
	if a.Misconf != "" {
		d.misconf.Store(new(a.Misconf))
	}
	if a.Redirect != "" {
		d.elsewhere.Store(new(resp.ErrRedirect(a.Redirect)))
	}
	d.ownExpiry.track(a.Replica && !a.ReadOnly)
	d.barrier.swapGates(admissionGates, closed, allHolders, a.Holds, a.LoadPatience)
}

// SetProtectedMode applies protected-mode.
func (d *Dispatcher) SetProtectedMode(on bool) { d.gates.set(GateProtected, on) }

// MixedReleases implements command.FeatureGate. The replication stream and the AOF are never refused.
func (w *worker) MixedReleases() bool {
	return Gate(w.d.gates.Load())&GateMixedReleases != 0 && !w.client.policy.anyFormat
}

// swapGates gives the gates in mask the values in closed, and the holders in holdMask those in holds, in one atomic step. It then
// retries the commands that waited for the old state.
func (b *barrier) swapGates(mask, closed Gate, holdMask, holds Holder, patience time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, p := b.gates.closed(), &b.mu.pause
	next := old&^mask | closed
	holds |= p.node &^ holdMask
	if holds &^= holdPromotion; next&GatePromoting != 0 {
		holds |= holdPromotion
	}
	released := p.node&^holds != 0
	p.node = holds
	if mask |= GatePause; p.user != 0 || holds != 0 {
		closed |= GatePause
	}
	loadDiffers, loadBegan := (old^next)&loadGates != 0, next&^old&loadGates != 0
	if loadDiffers {
		mask |= GateFresh
	}
	if loadBegan {
		closed |= GateFresh
	}
	for !b.gates.CompareAndSwap(uint32(old), uint32(old&^mask|closed)) {
		old = b.gates.closed() // the gates outside mask change without b.mu
	}
	if loadDiffers {
		b.endPatienceLocked()
	}
	if loadBegan {
		b.beginPatienceLocked(patience)
	}
	if released {
		b.retryPausedLocked()
	}
}

// view is how ordinary clients see expired keys.
func (w *gateWord) view() store.View {
	return store.View(w.closed() & viewBits >> viewShift)
}

// dependsOnRole reports whether a refusal may no longer apply when the current pause ends.
func dependsOnRole(refusal resp.Error, gates Gate) bool {
	return refusal.Code() == resp.Redirect || gates&GatePromoting != 0 && refusal == resp.ErrReadOnly
}
