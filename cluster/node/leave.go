package node

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard"
)

// farewellLinger lets the bus send the node's last row before the links close.
const farewellLinger = 50 * time.Millisecond

// finishLeaving runs when the shutdown can no longer fail and writes have ended.
func (n *node) finishLeaving(final bus.Position, saved bool) {
	_, offset, marker := n.repl.Stream.Position()
	if n.aof.Waiting() {
		offset = 0 // the files hold earlier data, which must not rank at this offset
	}
	e := n.shard.Step(shard.Stopped{Changes: n.store.Stats().Changes, Offset: marker.Limit(offset), Final: final, Saved: saved})
	n.departure.Store(e.Record)
	if e.Admin != nil {
		_ = n.mode.Submit(*e.Admin) // the node stops in any case
		time.Sleep(farewellLinger)  // the bus does not report when a message has been written
	}
}

// cancelShutdown resumes service after a shutdown has failed or was aborted. A node that cannot serve again keeps leaving, so that
// it is not elected.
func (n *node) cancelShutdown() {
	if n.shard.Partial() {
		return
	}
	if stay := n.shard.Step(shard.Stay{}).Admin; stay != nil {
		_ = n.mode.Submit(*stay) // fails only if the agent hangs
	}
}
