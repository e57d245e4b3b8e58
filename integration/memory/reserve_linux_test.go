//go:build memory

package memory_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const reserveBytes = 4 << 20

// entryIDs returns the ids of count entries of the stream of fullNode.
func entryIDs(step, count int) string {
	var ids strings.Builder
	for i := range count {
		fmt.Fprint(&ids, " 1-", step*count+i+1)
	}
	return ids.String()
}

// requireDrains checks that a new connection can block, and that a new consumer can read and acknowledge.
func (n *node) requireDrains() {
	c := n.dial()
	require.False(n.t, c.refuses("BLPOP a b c 0.001"))
	for step := range 3 {
		require.False(n.t, c.refuses("XREADGROUP GROUP busy worker COUNT 100 STREAMS s >"))
		require.EqualValues(n.t, 100, n.c.XAck(n.t.Context(), "s", "busy", strings.Fields(entryIDs(step, 100))...).Val())
	}
}

func TestManyHoldersShareOneReserve(t *testing.T) {
	name := filler[:2000]
	for _, flood := range []struct {
		name       string
		reconnects bool // each step uses a new connection
		command    func(step int) string
	}{
		{"subscribers", true, func(i int) string { return "SUBSCRIBE " + words("c:%d:%d", i, 1000) }},
		{"watchers", true, func(i int) string { return "WATCH " + words("k:%d:%d", i, 1000) }},
		{"names", true, func(int) string { return "CLIENT SETNAME " + filler[:100_000] }},
		{"readers", false, func(i int) string { return fmt.Sprint("XREADGROUP GROUP idle c", i, " COUNT 1000 STREAMS s >") }},
		{"XCLAIM consumers", false, func(i int) string { return fmt.Sprint("XCLAIM s idle ", name, i, " 0 1-1") }},
		{"XAUTOCLAIM consumers", false, func(i int) string { return fmt.Sprint("XAUTOCLAIM s idle ", name, i, " 0 0") }},
		{"XCLAIM FORCE", false, func(i int) string { return "XCLAIM s idle c 0" + entryIDs(i, 1000) + " FORCE JUSTID" }},
		{"XNACK FORCE", false, func(i int) string { return "XNACK s idle FAIL IDS 1000" + entryIDs(i, 1000) + " FORCE" }},
		{"users", false, func(i int) string { return fmt.Sprint("ACL SETUSER u", i, " ~", name) }},
		{"rules", false, func(i int) string { return fmt.Sprint("ACL SETUSER u ~", filler[:20_000], i) }},
	} {
		t.Run(flood.name, func(t *testing.T) {
			n := fullNode(t)
			c := n.dial()
			for step := 0; !c.refuses(flood.command(step)); step++ {
				if flood.reconnects {
					c = n.dial()
				}
				if step%10 == 0 {
					require.Less(t, n.info("used_memory"), fullMB<<20+reserveBytes)
				}
			}
			require.InDelta(t, reserveBytes/2, n.info("mem_reserve_used"), reserveBytes/8)
			n.requireDrains()
		})
	}
}

func TestExhaustedReserveAdmitsRepairs(t *testing.T) {
	n, ctx := fullNode(t), t.Context()
	n.dial().do("XREADGROUP GROUP idle c COUNT 10 STREAMS s >", "XREADGROUP GROUP idle d COUNT 10 STREAMS s >", "XGROUP SETID s idle $")
	first := n.dial().do("SUBSCRIBE " + words("c:%d:%d", 0, 1000))
	for _, size := range []int{100_000, 15_000, 4200} {
		for !n.dial().refuses("CLIENT SETNAME " + filler[:size]) {
			require.Less(t, len(n.conns), 500)
		}
	}
	for i := 0; !first.refuses(fmt.Sprint("SUBSCRIBE more", i)); i++ {
		require.Less(t, i, 1000)
	}
	require.InDelta(t, reserveBytes, n.info("mem_reserve_used"), 1000)

	require.False(t, first.refuses("SUBSCRIBE "+words("c:%d:%d", 0, 1000)), "channels that it has already")
	for _, command := range []string{
		"CLIENT SETNAME operator", "WATCH a b", "BLPOP a b 0.001", "SUBSCRIBE a b", "ACL SETUSER operator on >secret +@all",
		"XREADGROUP GROUP idle c BLOCK 1 STREAMS s >", "XAUTOCLAIM s idle c 0 0", "XCLAIM s idle d 0 1-1 FORCE",
	} {
		require.False(t, n.dial().refuses(command), command)
	}
	require.True(t, n.dial().refuses("XREADGROUP GROUP busy worker STREAMS s >"))
	require.Empty(t, n.c.XInfoConsumers(ctx, "s", "busy").Val(), "a refused command changes nothing")

	n.closeAll()
	n.await("connected_clients", 1)
	n.requireDrains()
}

func TestReserveSurvivesALoweredMaxmemory(t *testing.T) {
	n := fullNode(t)
	require.NoError(t, n.c.ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.False(t, n.dial().refuses("SUBSCRIBE "+words("c:%d:%d", 0, 10_000)))
	n.requireDrains()
}

func TestFullNodeLimitsTheRedeliveryIndex(t *testing.T) {
	n, ctx := fullNode(t), t.Context()
	require.NoError(t, n.c.ConfigSet(ctx, "maxmemory", "0").Err())
	n.dial().do("XREADGROUP GROUP idle c COUNT 50000 STREAMS s >")
	require.NoError(t, n.c.ConfigSet(ctx, "maxmemory", "1").Err())
	require.True(t, n.dial().refuses("XNACK s idle FAIL IDS 1 1-1"))
	require.True(t, n.dial().refuses("XREADGROUP GROUP idle c COUNT 1 CLAIM 0 STREAMS s >"))
	require.False(t, n.dial().refuses("XREADGROUP GROUP busy c COUNT 1 CLAIM 0 STREAMS s >"))
}

func TestFullNodeLimitsTheScriptCache(t *testing.T) {
	n := fullNode(t)
	n.pipelined(100, func(i int) []any { return []any{"EVAL", fmt.Sprint("return #'", filler[:100_000], i, "'"), 0} })
	require.LessOrEqual(t, n.info("used_memory_scripts_eval"), 5<<20)
}
