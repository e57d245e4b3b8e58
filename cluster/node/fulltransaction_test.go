package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFullPrimaryAcceptsTheDemotionThatSentinelSends(t *testing.T) {
	t.Parallel()
	successor, c := serve(t), serve(t, "maxmemory", "1").dial()
	require.Contains(t, c.do("SET", "k", "v"), "OOM")
	c.do("MULTI")
	require.Equal(t, "QUEUED", c.do("SLAVEOF", "127.0.0.1", strconv.Itoa(successor.port)))
	require.Equal(t, "QUEUED", c.do("CLIENT", "KILL", "TYPE", "normal"))
	c.do("EXEC")
	require.Equal(t, "slave", c.info("role"))
}

func TestQueuesOfAFullNodeStayWithinTheReserve(t *testing.T) {
	t.Parallel()
	s := serve(t, "maxmemory", "1")
	greedy, modest := s.dial(), s.dial()
	key, queued := strings.Repeat("k", 64<<10), 0
	for greedy.do("MULTI"); greedy.do("GET", key) == "QUEUED"; queued += len(key) {
		require.Less(t, queued, 4<<20)
	}
	require.Greater(t, queued, 1<<20)
	modest.do("MULTI")
	modest.do("DEL", "k")
	require.Equal(t, "[0]", modest.do("EXEC"))
	require.Contains(t, greedy.do("EXEC"), "EXECABORT")
}
