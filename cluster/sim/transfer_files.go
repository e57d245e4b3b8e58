package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file puts migrations on the simulated disks. If Params.snapshots is set, it also restarts whole shards from their last
// snapshots, and checks invariant 22.

func timeOf(t core.Mono) time.Time { return time.Unix(0, int64(t)) }

// Persistent implements protocol.Files. Nodes with slow saves count as volatile, or few jobs would reach their handoff.
func (m *migrator) Persistent() bool {
	p := &m.p.w.p
	return p.persistence != memoryOnly && p.saveMax < p.T
}

func (m *migrator) Logged() bool    { return m.p.w.p.persistence == appendOnly }
func (m *migrator) AsOf() time.Time { return timeOf(m.p.files.cut) }

// store saves until the data files hold all earlier changes.
func (m *migrator) store() progress {
	began := m.p.w.now
	return func() error {
		if m.p.files.cut > began {
			return nil
		}
		if m.p.w.now > began {
			m.save()
		}
		return errPending
	}
}

func (j *job) startStore(a protocol.Action) {
	own, offset := result(nil), j.d.offset
	if a.Local {
		own = j.store()
	}
	j.stored = j.withReplicas(a.Replicas, own, func(m *migrator) progress { return m.storeAt(offset) })
}

func (m *migrator) following() bool { return m.d.link != nil && m.d.link.up }

// storeAt has a replica save once it has reached offset.
func (m *migrator) storeAt(offset int64) progress {
	var stored progress
	return func() error {
		switch {
		case !m.Persistent():
			return nil
		case stored != nil:
			return stored()
		case !m.following():
			return errRefused
		case m.d.offset >= offset:
			stored = m.store()
		}
		return errPending
	}
}

// withReplicas returns a condition: own has ended, and each replica has served the request or is unable to.
func (j *job) withReplicas(replicas []*topology.Node, own progress, request func(*migrator) progress) func() bool {
	w, tasks := j.p.w, []progress{own}
	position := bus.Position{Marker: j.d.marker.Marker, Offset: j.d.offset}
	skip := func() { w.snapshots.skipped[j.p.view.Shard] = position }
	for _, p := range w.shardOf(j.p) {
		if p != j.p && (!p.up || !protocol.IsLiveReplica(j.p.view, p.id)) {
			skip()
		}
	}
	for _, n := range replicas {
		if p := w.byID(n.ID); p != nil && p.up {
			srv, task := p.srv, request(p.srv.migrator)
			tasks = append(tasks, func() error {
				if !p.up || p.srv != srv || !protocol.IsLiveReplica(j.p.view, n.ID) {
					return errClosed
				}
				return task()
			})
		}
	}
	return func() bool {
		tasks = slices.DeleteFunc(tasks, func(task progress) bool {
			err := task()
			ended := !errors.Is(err, errPending)
			if ended && err != nil {
				skip()
			}
			return ended
		})
		return len(tasks) == 0
	}
}

// exportLog is a process's state of files.exports.
type exportLog struct {
	protocol.Exports
	pins     []*job
	observed bool // a replica has seen outgoing slots since the last write
	writing  bool
}

// pin keeps the slots of j in the log until j ends, and waits until they are on disk.
func (m *migrator) pin(j *job) progress {
	m.log.Pin(&j.slots)
	m.log.pins = append(m.log.pins, j)
	return waitFor(func() bool {
		m.writeLog()
		return !m.log.writing && m.p.files.exports.Intersects(&j.slots)
	})
}

// transitChanged follows each change of a transit state in the journal or by a full sync.
func (m *migrator) transitChanged() {
	m.log.ChangedAt = timeOf(m.p.w.now)
	if m.d.relaying {
		m.log.Observe(&m.input().Transit.Outgoing)
		m.log.observed = true
		m.writeLog()
	}
}

func (m *migrator) dropLogged() {
	m.table.DropLogged()
	m.log.ChangedAt = timeOf(m.p.w.now)
}

func (m *migrator) maintainLog() {
	m.log.pins = slices.DeleteFunc(m.log.pins, func(j *job) bool {
		if !j.alive() {
			m.log.Unpin(&j.slots, timeOf(m.p.w.now))
		}
		return !j.alive()
	})
	m.log.Follow(m.p.view, m.d.offset, m.following(), timeOf(m.p.w.now))
	if logged := m.table.Logged(); !logged.Empty() && protocol.CaughtUp(m.p.view, m.d.offset, m.following()) {
		m.dropLogged()
	}
	if m.log.observed || !m.p.files.exports.Empty() {
		m.writeLog()
	}
}

func (m *migrator) writeLog() {
	if m.log.writing || !m.loaded {
		return
	}
	p, asOf := m.p, m.AsOf()
	if p.files.cut == 0 && !m.saves.running { // there is no data file
		asOf = timeOf(p.w.now)
	}
	next, observed := m.log.Plan(&m.table, m.input(), p.files.exports, asOf)
	m.log.observed = false
	if next == p.files.exports {
		m.log.Written(&observed)
	} else {
		m.replaceLog(next, observed)
	}
}

func (m *migrator) replaceLog(next, observed slot.Set) {
	m.log.writing = true
	m.whenStored(m.r.in(0, m.p.w.p.FsyncMax), func() {
		m.p.files.exports, m.log.writing = next, false
		m.log.Written(&observed)
	})
}

// snapshots is the state of invariant 22.
type snapshots struct {
	saved map[int]uint64 // by key: a write that was in all files of its shard when it moved
	// A shard always keeps a file with each move: a run loses at most one disk, and none in a shard where a job has continued
	// without a replica that was down or not synchronized, until that replica has caught up and saved.
	diskLost bool
	skipped  map[bus.ShardID]bus.Position // the primary's position at the last such request
}

func (w *World) shardOf(p *proc) (members []*proc) {
	return slices.DeleteFunc(w.joined(), func(q *proc) bool { return q.insp.Shard != p.insp.Shard })
}

// auditAction notes what the source's shard has saved, until the copy is stored or the last round of that begins. It also reaches
// a save point during some rounds.
func (j *job) auditAction() {
	w, h, op := j.p.w, &j.audit, j.action.Op
	if !w.p.snapshots || h.stored {
		return
	}
	if h.rounds < protocol.StoreRounds && op != protocol.Call {
		h.saved = j.d.kv[j.key]
		for _, p := range w.shardOf(j.p) {
			h.saved = min(h.saved, p.files.snapshot.kv[j.key])
		}
	}
	if op == protocol.Call && j.action.Frame.Kind == protocol.FrameSync {
		h.rounds++
		if j.r.pct(50) {
			j.whenRunning(j.r.in(0, w.p.saveMax), j.save)
		}
	}
	h.stored = op == protocol.LogExport || op == protocol.Commit
}

// runSnapshots reaches save points, crashes shards until the given time, and checks invariant 22.
func (w *World) runSnapshots(r *rng, until core.Mono) {
	for _, p := range w.joined() {
		if p.files.cut == 0 || r.pct(3) {
			p.srv.save()
		}
		w.checkSnapshots(p)
	}
	if w.now < until && r.pct(4) && !slices.ContainsFunc(w.joined(), func(p *proc) bool { return !p.up || p.files.cut == 0 }) {
		w.crashShard(r, w.shardOf(pick(r, w.joined()...)))
	}
}

// savedAfterSkip reports whether the files of all members are past the last request that a replica has missed.
func (w *World) savedAfterSkip(members []*proc) bool {
	at, skipped := w.snapshots.skipped[members[0].insp.Shard]
	return !skipped || !slices.ContainsFunc(members, func(p *proc) bool {
		file := p.files.snapshot
		return bus.Position{Marker: file.marker.Marker, Offset: file.offset}.Compare(at) <= 0
	})
}

// crashShard restarts all members from their files. The primary may lose its disk.
func (w *World) crashShard(r *rng, members []*proc) {
	down, mayLoseDisk := r.in(w.p.T/20, w.p.T/2), w.savedAfterSkip(members)
	for _, p := range members {
		p.revive(down, false)
		if s := &w.snapshots; !s.diskLost && mayLoseDisk && p.isPrimary() && len(members) > 1 && r.pct(40) {
			p.crash(keepNone, 0, false)
			s.diskLost = true
			continue
		}
		p.crash(keepStale, 0, false)
	}
	for key, owner := range w.check.owner { // clients may overwrite a lost write before checkSnapshots sees it
		saved := w.snapshots.saved[key]
		if owner == members[0].insp.Shard && !slices.ContainsFunc(members, func(p *proc) bool { return p.data.kv[key] >= saved }) {
			w.violated("saved write lost", "no file of shard %s has write %d of key %d", owner.Short(), saved, key)
		}
	}
}

func (w *World) checkSnapshots(p *proc) {
	if !p.serves() {
		return
	}
	if p.view.SlotVer > w.check.topMap[p.view.Cluster] { // the checker learns a map when a node has saved it
		return
	}
	for key, owner := range w.check.owner {
		switch value, mine := p.data.kv[key], owner == p.view.Shard; {
		case p.srv.migrator.inTransit(key) || owner == bus.ShardID{}:
		case !mine && value != 0:
			w.violated("stale key after a move", "%s has write %d of key %d, which shard %s owns", p, value, key, owner.Short())
		case mine && value < w.snapshots.saved[key]:
			w.violated("saved write lost", "%s has write %d of key %d; write %d was saved before the move", p, value, key, w.snapshots.saved[key])
		}
	}
}
