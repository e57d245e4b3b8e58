//go:build integration

package system

import (
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// returnToTheTail stops a node, first as the primary and then as a replica, while the shard writes several times its backlog.
// It must return without a full sync, and the tail must go once it has caught up.
func returnToTheTail(w *world, a, _, _ *node) {
	for range 2 {
		w.stop(a)
		primary := w.awaitPrimary(w.lanes[0])
		fullSyncs := primary.Number("sync_full")
		write := []string{"SET", w.lanes[0].tag + "ballast", strings.Repeat("x", 64<<10)}
		w.within(w.recoveryLimit(), primary.name+" keeps a tail on disk", func() bool {
			primary.ask(slices.Repeat([][]string{write}, 8)...)
			return primary.Number("repl_tail_bytes") > 1<<20
		})
		w.start(a)
		w.endRound()
		require.Equal(w.t, fullSyncs, primary.Number("sync_full"), "%s needed a full sync", a)
		w.within(w.recoveryLimit(), "no node keeps a tail", func() bool {
			return all(w.nodes, func(n *node) bool { return n.Number("repl_tail_bytes")+n.Number("repl_tail_absent_replicas") == 0 })
		})
	}
}
