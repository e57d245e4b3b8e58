package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// This file adds save points to the model of atomic migration: whole shards crash and restart from their last snapshots. It
// applies if Params.snapshots is set.

// moveAblation switches off one rule that keeps an atomic migration durable.
type moveAblation uint8

// The rules are those of cluster/internal/slots/transfer/durability.go.
const (
	ablateNoStore        moveAblation = iota + 1 // the target does not save before the handoff
	ablateNoReplicaStore                         // only its primary saves
	ablateStoreOnce                              // it does not save again if the source has saved newer writes
	ablateNoExportLog                            // the source does not log the slots
	ablateNoReplicaLog                           // only its primary does
)

// files are a node's last snapshot and its export log.
type files struct {
	snapshot dataset
	cut      core.Mono // when the snapshot began
	saving   bool
	// By key.
	exported  []bool
	loggedAt  []core.Mono
	inherited []bool // exported at the last start, and not yet resolved by a primary
}

// snapshots is the state of this model.
type snapshots struct {
	files    map[*proc]*files
	saved    map[int]uint64 // by key: a write that was in all files of its shard when it moved
	diskLost bool           // at most one disk is lost in a run, so that a shard always keeps a file
}

func (w *World) filesOf(p *proc) *files {
	s := &w.snapshots
	if s.files == nil {
		s.files, s.saved = map[*proc]*files{}, map[int]uint64{}
	}
	if s.files[p] == nil {
		f := &files{exported: make([]bool, w.p.Keys), inherited: make([]bool, w.p.Keys), loggedAt: make([]core.Mono, w.p.Keys)}
		f.snapshot.init(p)
		s.files[p] = f
	}
	return s.files[p]
}

func (w *World) shardOf(p *proc) (members []*proc) {
	return slices.DeleteFunc(w.joined(), func(q *proc) bool { return q.insp.Shard != p.insp.Shard })
}

// save starts a background save unless one is running.
func (w *World) save(p *proc) {
	f := w.filesOf(p)
	if f.saving || !p.data.answers() || p.data.loading {
		return
	}
	var snapshot dataset
	snapshot.init(p)
	snapshot.copyOf(&p.data)
	cut, life, obsolete := w.now, p.life, make([]bool, w.p.Keys)
	for key := range obsolete {
		moving := slices.ContainsFunc(w.actors, func(a *actor) bool { return a.key == key && a.alive() })
		obsolete[key] = f.exported[key] && !moving && !f.inherited[key] && p.data.transit(key) == stable
	}
	f.saving = true
	w.at(pick(p.r, w.p.T/100, w.p.T/20, w.p.T/5), func() {
		if f.saving = false; !p.up || p.life != life {
			return
		}
		f.snapshot, f.cut = snapshot, cut
		for key := range obsolete {
			f.exported[key] = f.exported[key] && (!obsolete[key] || f.loggedAt[key] >= cut)
		}
	})
}

// durableSteps are what the source does between the copy and the freeze.
func (w *World) durableSteps(source, target *actor) []func() bool {
	if !w.p.snapshots {
		return nil
	}
	from, to, key, off := source.p, target.p, source.key, w.p.ablateMove
	var copied uint64
	var copiedAt core.Mono
	members := func(p *proc, primaryOnly bool) []*proc {
		if primaryOnly {
			return []*proc{p}
		}
		return w.shardOf(p)
	}
	stored := func() bool {
		if copiedAt == 0 {
			if !target.alive() || !target.writable() || !to.data.answers() || !w.net.passes(from, to) {
				return false
			}
			copied, copiedAt = from.data.kv[key], w.now
			to.data.write(key, copied)
		}
		if from.data.kv[key] != copied && from.r.pct(50) { // a save point
			w.save(from)
		}
		done := true
		for _, p := range members(to, off == ablateNoReplicaStore) {
			if f := w.filesOf(p); off != ablateNoStore && (f.cut < copiedAt || f.snapshot.kv[key] != copied || f.snapshot.transit(key) != incoming) {
				if done = false; p.data.kv[key] == copied {
					w.save(p)
				}
			}
		}
		if done && off != ablateStoreOnce && w.filesOf(from).snapshot.kv[key] > copied {
			copiedAt, done = 0, false
		}
		return done
	}
	logged := func() bool {
		if slices.ContainsFunc(w.shardOf(from), func(p *proc) bool { return !p.data.answers() }) {
			return false
		}
		for _, p := range members(from, off == ablateNoReplicaLog) {
			f := w.filesOf(p)
			f.exported[key], f.loggedAt[key] = off != ablateNoExportLog, w.now
		}
		return true
	}
	noteSaved := func() bool {
		source.saved = from.data.kv[key]
		for _, p := range w.shardOf(from) {
			source.saved = min(source.saved, w.filesOf(p).snapshot.kv[key])
		}
		return true
	}
	return []func() bool{stored, noteSaved, logged}
}

// runSnapshots reaches save points, crashes shards until the given time, and checks invariant 22.
func (w *World) runSnapshots(r *rng, until core.Mono) {
	for _, p := range w.joined() {
		if f := w.filesOf(p); f.cut == 0 || r.pct(3) {
			w.save(p)
		}
		w.yieldToPrimary(p)
		w.checkSnapshots(p)
	}
	if w.now < until && r.pct(4) && !slices.ContainsFunc(w.joined(), func(p *proc) bool { return !p.up || w.filesOf(p).cut == 0 }) {
		w.crashShard(r, w.shardOf(pick(r, w.joined()...)))
	}
}

// crashShard restarts all members from their files. The primary may lose its disk.
func (w *World) crashShard(r *rng, members []*proc) {
	down := r.in(w.p.T/20, w.p.T/2)
	w.check.excuse(members[0].insp.Shard) // of all guarantees but 22
	for _, p := range members {
		f, d := w.filesOf(p), &p.data
		p.revive(down, false)
		if s := &w.snapshots; !s.diskLost && p.isPrimary() && len(members) > 1 && r.pct(40) {
			p.crash(keepNone, 0, false)
			s.diskLost = true
			delete(s.files, p)
			continue
		}
		p.crash(keepStale, 0, false)
		d.copyOf(&f.snapshot)
		d.log, d.base = nil, d.offset
		d.replid2, d.second = bus.ReplID{}, 0 // a file names one history
		for key, exported := range f.exported {
			if f.inherited[key] = exported; exported {
				d.kv[w.p.Keys+key] = outgoing
			}
		}
	}
	for key, owner := range w.check.owner { // clients may overwrite a lost write before checkSnapshots sees it
		saved := w.snapshots.saved[key]
		if owner == members[0].insp.Shard && !slices.ContainsFunc(members, func(p *proc) bool { return p.data.kv[key] >= saved }) {
			w.violated("saved write lost", "no file of shard %s has write %d of key %d", owner.Short(), saved, key)
		}
	}
}

// yieldToPrimary ends the inheritance once the node's cleaner, or the stream of its primary, has decided about the keys.
func (w *World) yieldToPrimary(p *proc) {
	f, d := w.filesOf(p), &p.data
	for key, inherited := range f.inherited {
		if l := d.link; inherited && l != nil && l.up && l.y.data.offset == d.offset && l.y.data.replid == d.replid {
			d.kv[w.p.Keys+key] = l.y.data.transit(key)
		}
		f.inherited[key] = inherited && d.transit(key) != stable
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
		case p.data.transit(key) != stable || owner == bus.ShardID{}:
		case !mine && value != 0:
			w.violated("stale key after a move", "%s has write %d of key %d, which shard %s owns", p, value, key, owner.Short())
		case mine && value < w.snapshots.saved[key]:
			w.violated("saved write lost", "%s has write %d of key %d; write %d was saved before the move", p, value, key, w.snapshots.saved[key])
		}
	}
}
