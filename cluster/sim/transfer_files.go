package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// This file adds durability to the model of atomic migration: whole shards crash and restart from their last snapshots. It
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

// exportLog records, by key, which slots may have left since the last snapshot.
type exportLog struct {
	exported  []bool
	loggedAt  []core.Mono
	inherited []bool // exported at the last start, and not yet resolved by a primary
}

// snapshots is the state of this model.
type snapshots struct {
	saved    map[int]uint64 // by key: a write that was in all files of its shard when it moved
	diskLost bool           // at most one disk is lost in a run, so that a shard always keeps a file
}

func newExportLog(keys int) exportLog {
	return exportLog{exported: make([]bool, keys), inherited: make([]bool, keys), loggedAt: make([]core.Mono, keys)}
}

func (w *World) shardOf(p *proc) (members []*proc) {
	return slices.DeleteFunc(w.joined(), func(q *proc) bool { return q.insp.Shard != p.insp.Shard })
}

// obsoleteExports is called when a save begins. Its result drops the entries that the finished save makes unnecessary.
func (w *World) obsoleteExports(p *proc) (prune func()) {
	f, cut, obsolete := &p.files.exports, w.now, make([]bool, w.p.Keys)
	for key := range obsolete {
		moving := slices.ContainsFunc(w.actors, func(a *actor) bool { return a.key == key && a.alive() })
		obsolete[key] = f.exported[key] && !moving && !f.inherited[key] && p.data.transit(key) == stable
	}
	return func() {
		for key := range obsolete {
			f.exported[key] = f.exported[key] && (!obsolete[key] || f.loggedAt[key] >= cut)
		}
	}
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
			from.srv.save()
		}
		done := true
		for _, p := range members(to, off == ablateNoReplicaStore) {
			if f := &p.files; off != ablateNoStore && (f.cut < copiedAt || f.snapshot.kv[key] != copied || f.snapshot.transit(key) != incoming) {
				if done = false; p.data.kv[key] == copied {
					p.srv.save()
				}
			}
		}
		if done && off != ablateStoreOnce && from.files.snapshot.kv[key] > copied {
			copiedAt, done = 0, false
		}
		return done
	}
	logged := func() bool {
		if slices.ContainsFunc(w.shardOf(from), func(p *proc) bool { return !p.data.answers() }) {
			return false
		}
		for _, p := range members(from, off == ablateNoReplicaLog) {
			f := &p.files.exports
			f.exported[key], f.loggedAt[key] = off != ablateNoExportLog, w.now
		}
		return true
	}
	noteSaved := func() bool {
		source.saved = from.data.kv[key]
		for _, p := range w.shardOf(from) {
			source.saved = min(source.saved, p.files.snapshot.kv[key])
		}
		return true
	}
	return []func() bool{stored, noteSaved, logged}
}

// runSnapshots reaches save points, crashes shards until the given time, and checks invariant 22.
func (w *World) runSnapshots(r *rng, until core.Mono) {
	for _, p := range w.joined() {
		if p.files.cut == 0 || r.pct(3) {
			p.srv.save()
		}
		w.yieldToPrimary(p)
		w.checkSnapshots(p)
	}
	if w.now < until && r.pct(4) && !slices.ContainsFunc(w.joined(), func(p *proc) bool { return !p.up || p.files.cut == 0 }) {
		w.crashShard(r, w.shardOf(pick(r, w.joined()...)))
	}
}

// crashShard restarts all members from their files. The primary may lose its disk.
func (w *World) crashShard(r *rng, members []*proc) {
	down := r.in(w.p.T/20, w.p.T/2)
	for _, p := range members {
		f, d := &p.files.exports, &p.data
		p.revive(down, false)
		if s := &w.snapshots; !s.diskLost && p.isPrimary() && len(members) > 1 && r.pct(40) {
			p.crash(keepNone, 0, false)
			s.diskLost = true
			continue
		}
		p.crash(keepStale, 0, false)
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
	f, d := &p.files.exports, &p.data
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
