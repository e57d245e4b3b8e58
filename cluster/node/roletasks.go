package node

import (
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/journal"
)

// This file performs the shard controller's tasks, such as the promotion of a replica. clustermode.Mode.Perform has the others.

// runRoleWorker is the shard controller's worker after Start.
func (n *node) runRoleWorker() {
	for {
		select {
		case <-n.shard.Wake():
			n.performTasks()
		case <-n.quit:
			return
		}
	}
}

// performTasks returns when the controller has no task left.
func (n *node) performTasks() {
	for n.perform(n.shard.Step(shard.Next{}).Task) {
	}
	n.mode.Poke()
}

// perform reports whether there was a task. See shard.TaskKind.
func (n *node) perform(t shard.Task) bool {
	switch t.Kind {
	case shard.TaskNone:
		return false
	case shard.TaskStart:
		if of := n.cfg.Now().ReplicaOf; of.Host != "" {
			n.repl.Follow(of.Host, of.Port, nil)
		}
		n.exclusive(func() {}) // reports the mode in which the load has left the journal
		n.repl.Start()
	case shard.TaskPromote:
		if n.repl.Flushed() {
			n.files.Keep("hold the copy that an unfinished full sync dropped from memory")
		}
		n.repl.Promote(nil)
	case shard.TaskMark:
		n.markers.Append(t.Marker, t.Save)
	case shard.TaskFlush:
		n.repl.DiscardPosition()
		n.empty()
		var record [][]byte
		n.exclusive(func() { record = n.mode.DiscardUnits() })
		n.migration.clear()
		n.repl.ChangeID()
		if record != nil { // after ChangeID, because former replicas must keep their transactions
			var e journal.Effects
			e.Append(0, record...)
			n.repl.Stream.Append(&e)
			n.aof.Commit()
		}
	case shard.TaskFlushFiles:
		n.emptyFiles()
	case shard.TaskEndRestore:
		if err := n.files.DropDeparture(); err != nil {
			n.log.Warn("{error}", zap.Error(err))
		}
	default:
		n.mode.Perform(t)
	}
	return true
}
