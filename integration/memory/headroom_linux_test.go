//go:build memory

package memory_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

const (
	fullMB        = 16
	queuedEntries = 150_000
	stateRefusal  = "no room for more"
)

// fullNode starts a node that holds a list and a stream with two groups, and fills it until it refuses writes.
func fullNode(t *testing.T) *node {
	_, c := serve(t, t.TempDir(), fullMB, "--maxmemory-policy", "noeviction", "--event-loops", "2")
	n := &node{t: t, c: c}
	n.dial().do("RPUSH list a", "XGROUP CREATE s idle 0 MKSTREAM", "XGROUP CREATE s busy 0")
	require.NoError(t, c.Eval(t.Context(), "for i = 1, ARGV[1] + 0 do redis.call('xadd', 's', '1-' .. i, 'f', 'v') end return 1", nil, queuedEntries).Err())
	var err error
	for i := 0; err == nil; i++ {
		err = c.Set(t.Context(), strconv.Itoa(i), text(20_000), 0).Err()
	}
	require.ErrorContains(t, err, "OOM")
	return n
}

// refuses runs a command and reports whether the server refused it for the client's state.
func (c *rawConn) refuses(command string) bool {
	c.send(command, "PING end-of-batch")
	var got strings.Builder
	for buf := make([]byte, 64<<10); !strings.HasSuffix(got.String(), "end-of-batch\r\n"); {
		n, err := c.conn.Read(buf)
		require.NoError(c.t, err)
		got.Write(buf[:n])
	}
	return strings.Contains(got.String(), stateRefusal)
}

func TestFullNodeRefusesTheClientThatKeepsGrowing(t *testing.T) {
	n := fullNode(t)
	for _, grow := range [][2]string{
		{"WATCH ", "k:%d:%d"}, {"SUBSCRIBE ", "c:%d:%d"}, {"SSUBSCRIBE ", "c:%d:%d"}, {"PSUBSCRIBE ", "p:%d:%d:*"},
		{"CLIENT TRACKING ON BCAST ", "PREFIX p:%d:%d:"},
	} {
		c := n.dial()
		for step := 0; !c.refuses(grow[0] + words(grow[1], step, 500)); step++ {
			require.Less(t, n.info("used_memory"), (fullMB+4)<<20, grow[0])
		}
		require.False(t, n.dial().refuses(grow[0]+words(grow[1], -1, 50)), "another client: %s", grow[0])
		c.do("RESET")
	}
	require.True(t, n.dial().refuses("BLPOP "+words("l:%d:%d", 0, 50_000)+" 0.01"))
	require.True(t, n.dial().refuses("XREAD BLOCK 1 STREAMS "+words("s:%d:%d", 0, 50_000)+strings.Repeat(" 0", 50_000)))
}

func TestConsumersDrainAFullNode(t *testing.T) {
	n, ctx := fullNode(t), t.Context()
	c := n.dial()
	for !c.refuses("XREADGROUP GROUP idle c STREAMS s >") {
		require.Less(t, n.info("used_memory"), (fullMB+4)<<20)
		require.Less(t, n.c.XPending(ctx, "s", "idle").Val().Count, int64(queuedEntries))
	}
	require.False(t, c.refuses("XREADGROUP GROUP idle c COUNT 10 STREAMS s 0"), "its own pending entries")
	require.False(t, c.refuses("XREADGROUP GROUP idle other COUNT 10 STREAMS s >"), "another consumer of the group")

	require.NoError(t, n.c.ConfigSet(ctx, "maxmemory", "1").Err())
	for i := 0; !c.refuses(fmt.Sprint("XREADGROUP GROUP idle name", i, " STREAMS s 0")); i++ {
		require.Less(t, i, 20_000, "consumers")
	}
	require.Equal(t, []string{"list", "a"}, n.c.BLPop(ctx, time.Minute, "list").Val())
	require.False(t, c.refuses("BLPOP "+words("l:%d:%d", 0, 50)+" 0.01"))
	for next := 1; next <= 20_000; {
		got, err := n.c.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "busy", Consumer: "c", Streams: []string{"s", ">"}}).Result()
		require.NoError(t, err)
		var ids []string
		for _, m := range got[0].Messages {
			require.Equal(t, fmt.Sprint("1-", next), m.ID)
			ids, next = append(ids, m.ID), next+1
		}
		require.NoError(t, n.c.XAck(ctx, "s", "busy", ids...).Err())
	}
}

func TestReplicaDoesNotLimitClientState(t *testing.T) {
	_, primary := serve(t, t.TempDir(), 64)
	_, replica := serve(t, t.TempDir(), 1, "--maxmemory-policy", "noeviction")
	require.NoError(t, replica.Do(t.Context(), "REPLICAOF", "127.0.0.1", strings.TrimPrefix(primary.Options().Addr, "127.0.0.1:")).Err())
	n := &node{t: t, c: replica}
	require.False(t, n.dial().refuses("SUBSCRIBE "+words("c:%d:%d", 0, 5000)))
}
