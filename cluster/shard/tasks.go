package shard

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

func (Next) apply(c *Controller, e *Effects) {
	c.finish(c.running)
	c.running = c.begin(c.due())
	e.Task = c.running
	if c.startup == takingRole && e.Task.Kind == TaskNone {
		c.startup = started
	}
}

// due returns the most urgent task. The order of the cases is the order of a role change: writes are held
// before it and resume after it, and a flush comes before the new role.
func (c *Controller) due() TaskKind {
	o, h, j := &c.orders, &c.handover, &c.journal
	role := roleTask(o.role)
	switch {
	case c.startup == loadingFiles:
		return TaskNone
	case c.startup == filesLoaded:
		return TaskStart
	case j.relaying && j.holdsReplies:
		return TaskFailReplies
	case c.markerDue():
		return TaskMark
	case h.wanted != 0 && h.wanted != h.drained:
		return TaskDrain
	case role != TaskNone && c.copy.restoring:
		return TaskEndRestore
	case o.flush && j.relaying:
		return TaskPromote // the link must not refill the store
	case o.flush:
		return TaskFlush
	case o.flushFiles:
		return TaskFlushFiles
	case role != TaskNone:
		return role
	case c.switchDue(): // after a demotion, so that it sends no reply that is known to be in doubt
		return TaskSwitch
	case j.term != 0 && c.lacksCopies() && c.health.Shortage != c.failedShortage:
		return TaskFailWrites
	case h.wanted == 0 && h.held:
		return TaskResume
	}
	return TaskNone
}

// switchDue reports whether to switch the commit path now. Strict mode begins with a barrier in the journal, so it waits for the end
// of a handover or a shutdown, which rely on the final position.
func (c *Controller) switchDue() bool {
	paused := c.handover.held || c.shutdown.stopping
	return c.modeChanged && c.journal.term != 0 && (!c.cfg.Strict || !paused)
}

// roleTask returns the task that puts r in force. A replica whose primary is undecided keeps its data and its link.
func roleTask(r *core.RoleChange) TaskKind {
	switch {
	case r == nil:
		return TaskNone
	case r.Role != topology.RoleReplica:
		return TaskPromote
	case r.IP != "":
		return TaskFollow
	}
	return TaskNone
}

// begin makes the changes that must be in force while a task runs.
func (c *Controller) begin(kind TaskKind) Task {
	t, o := Task{Kind: kind}, &c.orders
	switch kind {
	case TaskDrain:
		t.Pause, c.handover.held = c.handover.wanted, true
	case TaskResume:
		c.handover.drained = 0
	case TaskEndRestore:
		c.copy.restoring = false
	case TaskFlush:
		o.flush, c.copy.unchanged = false, 0
		c.journal.marker, c.copy.urgency, c.copy.loadedAt = bus.ShardMarker{}, SaveLater, nil
	case TaskFlushFiles:
		o.flushFiles = false
	case TaskPromote:
		if !o.flush { // otherwise the role follows the flush
			t.Role, o.role = *o.role, nil
		}
	case TaskFollow:
		t.Role, o.role, c.copy.unchanged = *o.role, nil, 0
		c.copy.urgency = SaveSoon // the cluster has not accepted a restore
	case TaskMark:
		t.Marker, t.Save, c.copy.urgency = c.view.Marker, c.copy.urgency, SaveLater
	case TaskFailWrites:
		t.Shortage, c.failedShortage = c.health.Shortage, c.health.Shortage
	case TaskSwitch:
		t.Strict, c.modeChanged = c.cfg.Strict, false
		c.journal.holdsReplies = c.journal.holdsReplies || t.Strict
	case TaskNone, TaskStart, TaskFailReplies:
	}
	return t
}

// finish makes the changes that depend on a completed task.
func (c *Controller) finish(t Task) {
	o := &c.orders
	switch t.Kind {
	case TaskStart:
		c.startup = takingRole
	case TaskFailReplies:
		c.journal.holdsReplies = c.journal.term != 0
	case TaskSwitch:
		c.journal.holdsReplies = t.Strict
	case TaskDrain:
		c.handover.drained = t.Pause
	case TaskResume:
		c.handover.held = false
	case TaskMark:
		if c.journal.term != 0 {
			c.journal.marker = t.Marker
		}
	case TaskPromote, TaskFollow:
		if t.Role.Shard != (bus.ShardID{}) { // the promotion before a flush has no role
			o.shard = t.Role.Shard
		}
	case TaskNone, TaskEndRestore, TaskFlush, TaskFlushFiles, TaskFailWrites:
	}
	if !o.flush && !o.flushFiles && roleTask(o.role) == TaskNone {
		o.flushing = false
	}
}
