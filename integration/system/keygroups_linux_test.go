//go:build integration

package system

import (
	"math/rand/v2"

	"github.com/sextantdb/sextant/integration/proc"
)

// The first movable lane is a key group, so its keys go through every fault, reshard and backup. By its own hash tag it would
// belong to another shard.
const groupedLane, laneGroup = "{e}", "f"

// changeKeyGroups adds or removes a group without keys. Faults may interrupt or prevent that.
func changeKeyGroups(w *world, r *rand.Rand) func() {
	changes := [][]string{{"KEYGROUP", "ADD", "bull"}, {"KEYGROUP", "DEL", "bull"}}
	if n, change := w.pick(r, anyRole), changes[r.IntN(2)]; n != nil {
		w.log(n.name + ": KEYGROUP " + change[1] + ": " + proc.Text(n.ask(change)[0]))
	}
	return nothing
}

func (w *world) addLaneGroup() {
	if w.release != "" {
		return
	}
	w.movableLanes()[0].tag = groupedLane
	for _, n := range w.nodes {
		n.AwaitReply("OK", "KEYGROUP", "ADD", laneGroup, groupedLane)
	}
}
