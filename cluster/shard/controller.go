package shard

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// Controller owns the role of a node's data side. It is not safe for concurrent use.
type Controller struct {
	cfg     Config
	state   State   // the result of the last step
	effects Effects // of the running step; a local variable would escape to the heap

	// The newest inputs.
	view     View
	health   Health
	disk     Disk
	upstream string
	standby  bool
	loads    LoadKind
	holds    HoldReason // without those of handover and shutdown

	startup  startupStage
	journal  journalState
	orders   orders
	handover handover
	copy     dataCopy
	shutdown shutdown

	running        Task
	modeChanged    bool   // since the last TaskSwitch began
	failedShortage uint64 // the last shortage whose waiting writes were failed
	leaseExpired   bool   // from View.LeaseExpired until the node serves again
}

type startupStage uint8

const (
	loadingFiles startupStage = iota
	filesLoaded               // TaskStart is due or running
	takingRole                // orders that arrived during the load are carried out
	started
)

// journalState follows the Journal inputs. Invariant: at most one of relaying and term != 0 holds; neither
// does before the first input.
type journalState struct {
	relaying     bool
	term         uint64
	lastTerm     uint64
	holdsReplies bool            // State.HoldsReplies
	marker       bus.ShardMarker // the last one that this term has appended
}

// orders is the part of the cluster machine's decisions that no task has begun.
type orders struct {
	role              *core.RoleChange
	flush, flushFiles bool
	// flushing lasts from the order to flush until the role that came with it is in force.
	flushing bool
	shard    bus.ShardID // of the last role that was put in force
}

// handover is the write pause of a manual failover. Invariant: drained != 0 implies held.
type handover struct {
	wanted  uint64 // the machine's token; 0 to resume
	held    bool
	drained uint64 // State.Paused
}

// New returns a controller in phase Loading.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, copy: dataCopy{restoring: cfg.Recovery.RestoredFrom != 0, unchanged: cfg.Recovery.Unchanged}}
	c.copy.urgency = startupUrgency(cfg)
	c.state = c.derive()
	return c
}

// State returns the result of the last step.
func (c *Controller) State() State { return c.state }

// Step applies one input.
func (c *Controller) Step(in Input) Effects {
	in.apply(c, &c.effects)
	e := c.effects
	c.effects = Effects{}
	c.state = c.derive()
	e.State, e.Wake = c.state, c.running.Kind == TaskNone && c.due() != TaskNone
	return e
}

func (c *Controller) derive() State {
	s := State{
		Admission: c.admission(), Started: c.startup == started, Term: c.journal.term,
		// The cluster elects a node before its journal is promoted, and until then the journal drops records.
		Leading: c.view.Leading && c.journal.term != 0 && !c.orders.flushing && !c.awaitsMarker(),
		Strict:  c.cfg.Strict, HoldsReplies: c.journal.holdsReplies, Paused: c.handover.drained, Shard: c.orders.shard,
		Damaged: c.loads&LoadDamaged != 0, Restoring: c.copy.restoring, Unmarked: c.journal.term != 0 && c.view.unmarked(),
	}
	switch a := s.Admission; {
	case c.shutdown.stopping:
		s.Phase = Stopping
	case a.Loading:
		s.Phase = Loading
	case a.Promoting || c.awaitsMarker():
		s.Phase = Promoting
	case a.Replica:
		s.Phase = Following
	case c.cfg.Cluster && !c.view.Leading:
		s.Phase = Unelected
	case a.Holds&^(HoldFlush|HoldSwitch) != 0:
		s.Phase = HandingOver
	default:
		s.Phase = Leading
	}
	return s
}

func (c *Controller) admission() Admission {
	relaying, last := c.journal.relaying, c.state.Admission
	a := Admission{
		// Startup lasts until the role is in force, because a replica must refuse the writes that waited for the load.
		Loading:             c.startup != started || c.replacingData(),
		LoadingInBackground: c.loads&LoadInBackground != 0,
		Replica:             relaying,
		ReadOnly:            c.cfg.ReadOnly && (relaying || c.upstream != ""),
		Promoting:           relaying && c.view.Serving,
		Stale:               relaying && c.health.Stale,
		FewReplicas:         !relaying && (c.health.FewReplicas || c.lacksCopies()),
		DiskError:           c.disk.Error,
		Standby:             c.standby,
		Holds:               c.holds,
		Uncommitted:         c.uncommitted(),
		RoleVersion:         last.RoleVersion,
	}
	if !c.cfg.Cluster {
		a.Redirect = c.upstream
	}
	if c.handover.held {
		a.Holds |= HoldHandover
	}
	if c.orders.flushing {
		a.Holds |= HoldFlush
	}
	if c.awaitsMarker() {
		a.Holds |= HoldMarker
	}
	if c.switching() && c.journal.term != 0 {
		a.Holds |= HoldSwitch
	}
	if c.shutdown.stopping {
		a.Holds |= HoldShutdown
	}
	if a.ReadOnly != last.ReadOnly || a.Promoting != last.Promoting {
		a.RoleVersion++
	}
	return a
}

func (c *Controller) uncommitted() Uncommitted {
	switch {
	case !c.journal.holdsReplies || !c.leaseExpired:
		return AwaitCommit
	case c.view.ReadsWhenDown:
		return FailWrites
	}
	return FailAll
}

// switching reports whether the commit path may still be in the previous consistency mode.
func (c *Controller) switching() bool { return c.modeChanged || c.running.Kind == TaskSwitch }

// lacksCopies reports whether cluster-strict-min-in-sync refuses writes.
func (c *Controller) lacksCopies() bool { return c.cfg.Strict && c.health.Shortage != 0 }

// replacingData reports whether a load other than the one at startup leaves the data set incomplete.
func (c *Controller) replacingData() bool { return c.loads&^LoadInBackground != 0 }

func (in Pause) apply(c *Controller, _ *Effects)    { c.handover.wanted = in.Tok }
func (in Upstream) apply(c *Controller, _ *Effects) { c.upstream = in.Addr }
func (in ReadOnly) apply(c *Controller, _ *Effects) { c.cfg.ReadOnly = bool(in) }
func (in Standby) apply(c *Controller, _ *Effects)  { c.standby = bool(in) }
func (in Hold) apply(c *Controller, _ *Effects)     { c.holds = setBits(c.holds, in.Reason, in.On) }

func (in Strict) apply(c *Controller, _ *Effects) {
	c.modeChanged = c.modeChanged || c.cfg.Strict != bool(in)
	c.cfg.Strict = bool(in)
}

func (in View) apply(c *Controller, _ *Effects) {
	c.view = in
	c.leaseExpired = in.LeaseExpired || c.leaseExpired && !in.Serving
	if in.unmarked() {
		c.journal.marker = bus.ShardMarker{}
	}
}

func (in Load) apply(c *Controller, _ *Effects) {
	c.loads = setBits(c.loads, in.Kind, in.On)
	if c.loads&LoadSync != 0 {
		c.copy.loadedAt = nil
	}
}

func setBits[T ~uint8](set, bits T, on bool) T {
	if on {
		return set | bits
	}
	return set &^ bits
}

func (in Health) apply(c *Controller, _ *Effects) {
	if in.Seq >= c.health.Seq {
		c.health = in
	}
}

func (in Disk) apply(c *Controller, _ *Effects) {
	if in.Seq >= c.disk.Seq {
		c.disk = in
	}
}

func (in Role) apply(c *Controller, _ *Effects) {
	o := &c.orders
	o.role = new(core.RoleChange(in))
	o.flush, o.flushFiles = o.flush || in.Flush, o.flushFiles || in.FlushFiles
	o.flushing = o.flushing || in.Flush
}

func (in Loaded) apply(c *Controller, _ *Effects) {
	c.startup = max(c.startup, filesLoaded)
	c.copy.loadedAt, c.copy.changes, c.copy.truncated = in.At, in.Changes, in.Truncated
}

func (in Journal) apply(c *Controller, e *Effects) {
	j := &c.journal
	switch {
	case in.Relaying:
		e.Demoted = j.term != 0
		j.relaying, j.term, j.marker = true, 0, bus.ShardMarker{}
	case j.term == 0:
		if j.relaying {
			c.upstream, c.copy.urgency = "", max(c.copy.urgency, SaveSoon)
			c.copy.unchanged, c.copy.changes = c.running.Role.Unchanged, in.Changes
		}
		j.lastTerm++
		j.relaying, j.term = false, j.lastTerm
		j.holdsReplies = c.cfg.Strict || c.modeChanged // the driver may have begun the term in the previous mode
	}
}
