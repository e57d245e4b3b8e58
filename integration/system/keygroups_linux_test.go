//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// The first movable lane is a key group, so its keys go through every fault, reshard and backup. By its own hash tag it would
// belong to another shard.
const groupedLane, laneGroup = "{e}", "f"

// changeKeyGroups adds or removes a group without keys, or adds one with keys. Faults may interrupt or prevent that.
func changeKeyGroups(w *world, r *rand.Rand) func() {
	change := [][]string{{"KEYGROUP", "ADD", "bull"}, {"KEYGROUP", "DEL", "bull"}}[r.IntN(2)]
	if r.IntN(3) > 0 {
		change = w.writeKeysToMove()
	}
	if n := w.pick(r, anyRole); n != nil {
		w.log(fmt.Sprint(n, " ", change, ": ", proc.Text(n.ask(change)[0])))
	}
	return nothing
}

const movedPrefix = "moved"

// writeKeysToMove writes a key to each shard, and returns the command that puts them in one group.
func (w *world) writeKeysToMove() []string {
	prefix := fmt.Sprint(movedPrefix, w.traffic.lastKey.Add(1), ":")
	for _, l := range w.lanes[:w.shards] {
		if n, key := w.primaryOf(l), prefix+l.tag; n != nil && n.ask([]string{"RPUSH", key, key})[0].Err() == nil {
			w.moved = append(w.moved, key)
		}
	}
	return []string{"KEYGROUP", "ADD", prefix, prefix}
}

// crashDuringAKeyMove crashes the primary of the first shard once it has the record of a move.
func crashDuringAKeyMove(w *world, a, _, _ *node) {
	add := w.writeKeysToMove()
	entry := w.groups[1][0]
	conn, err := client.Dial(w.t.Context(), entry.Addr(), entry.Client)
	require.NoError(w.t, err)
	defer conn.Close()
	_, err = conn.Conn().Write(resp.AppendCommandStrings(nil, add...))
	require.NoError(w.t, err)
	a.Await("a move", func() bool {
		return a.Info("key_move_in_progress") == "1" || strings.Contains(a.Do("KEYGROUP", "LIST"), movedPrefix)
	})
	w.crash(a)
	w.requireService(restartLimit)
}

// judgeMovedKeys requires that a key which may have moved to a group is only on the shard that serves it. It must exist unless a
// fault can have lost its write.
func judgeMovedKeys(w *world, _ keySet) {
	if len(w.moved) == 0 {
		return
	}
	mayLose := slices.ContainsFunc(w.faults, func(f *fault) bool { return !w.strict || !f.tolerated })
	w.within(w.recoveryLimit(), fmt.Sprint("the key groups settle, and ", w.moved, " are intact and not stranded"), func() bool {
		var found []string
		for _, group := range w.groups {
			for _, key := range group[0].MustReply("KEYS", movedPrefix+"*").Texts() {
				if group[0].Do("LRANGE", key, 0, -1) != "["+key+"]" {
					return false
				}
				found = append(found, key)
			}
		}
		return (mayLose || !slices.ContainsFunc(w.moved, func(key string) bool { return !slices.Contains(found, key) })) &&
			all(w.nodes, func(n *node) bool { return n.Info("key_groups_changing") != "1" })
	})
}

func (w *world) addLaneGroup() {
	w.movableLanes()[0].tag = groupedLane
	for _, n := range w.nodes {
		n.AwaitReply("OK", "KEYGROUP", "ADD", laneGroup, groupedLane)
	}
}
