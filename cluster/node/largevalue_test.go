package node

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/journal"
)

// A large reply refers to the stored value until the end of the round, so later commands of the round must not change it.
func TestLargeReplyKeepsTheValueThatWasRead(t *testing.T) {
	c := serve(t).dial()
	const size = 100_000
	for _, change := range [][]string{
		{"SETRANGE", "k", "5", "changed"}, {"SETBIT", "k", "8", "1"}, {"APPEND", "k", "more"}, {"DEL", "k"},
		{"RENAME", "k", "other"}, {"MOVE", "k", "1"}, {"FLUSHALL", "SYNC"}, {"FLUSHALL", "ASYNC"}, {"BITOP", "NOT", "k", "k"},
	} {
		value := strings.Repeat("v", size)
		require.Equal(t, "OK", c.do("SET", "k", value))
		round := [][]string{
			{"GET", "k"}, change, {"SETRANGE", "other", strconv.Itoa(size - 1), "x"}, {"SETRANGE", "new", strconv.Itoa(size - 1), "x"},
			{"FLUSHALL"},
		}
		var pipeline string
		for _, words := range round {
			pipeline += request(words...)
		}
		_, err := c.Write([]byte(pipeline))
		require.NoError(t, err)
		require.True(t, c.read() == value, "%v", change)
		for range round[1:] {
			require.NotContains(t, c.read(), "ERR")
		}
	}
}

// The journal reads a large request from the client's input buffer, which the following requests overwrite.
func TestLargeRequestsReachTheAOFAndAReplicaIntact(t *testing.T) {
	t.Parallel()
	primary, replica := serve(t, "appendonly", "yes", "event-loops", "2", "repl-diskless-sync-delay", "0"), serve(t)
	p, r, blocked := primary.dial(), replica.dial(), primary.dial()
	r.do("REPLICAOF", "127.0.0.1", strconv.Itoa(primary.port))
	eventually(t, func() bool { return r.info("master_link_status") == "up" }, "the replica is connected")
	require.Equal(t, "OK", p.do("DEBUG", "SET-ACTIVE-EXPIRE", "0"))

	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{journal.BorrowFrom, 20_000, 200_000} { // the last one exceeds a read
		value := func() string {
			b := make([]byte, size)
			_, _ = random.Read(b)
			return string(b)
		}
		key := func(name string) string { return name + strconv.Itoa(size) }
		require.Equal(t, "OK", p.do("SET", key("expired"), "old", "PX", "1"))
		written := nowMs()
		_, err := blocked.Write([]byte(request("BLMOVE", key("queue"), key("moved"), "LEFT", "LEFT", "0")))
		require.NoError(t, err)
		eventually(t, func() bool { return nowMs() > written+2 && p.info("blocked_clients") == "1" }, "the key has expired and the client is blocked")

		plain, pushed := value(), value()
		pipeline := []string{
			request("SET", key("plain"), plain),
			request("INCR", "small"),
			request("APPEND", key("expired"), value()),      // follows the deletion of its key
			request("RPUSH", key("queue"), pushed, value()), // precedes the write of the blocked client
			request("XADD", key("stream"), "*", "f", value()),
			request("MULTI"), request("APPEND", "log", value()), request("APPEND", "log", value()), request("EXEC"),
			request("HSET", key("hash"), "a", value(), "b", value()),
		}
		// Each write ends inside a request, and the reply to the previous request shows that the server has begun to read it.
		unsent := ""
		for i, next := range pipeline {
			_, err = p.Write([]byte(unsent + next[:len(next)/2]))
			require.NoError(t, err)
			unsent = next[len(next)/2:]
			if i > 0 {
				require.NotContains(t, p.read(), "ERR")
			}
		}
		_, err = p.Write([]byte(unsent))
		require.NoError(t, err)
		require.Equal(t, "2", p.read())
		require.True(t, blocked.read() == pushed, size)
		require.True(t, p.do("GET", key("plain")) == plain, size)
	}

	require.Equal(t, "1", p.do("WAIT", "1", "0"))
	want := p.do("DEBUG", "DIGEST")
	require.Equal(t, want, r.do("DEBUG", "DIGEST"))
	require.Equal(t, "OK", p.do("DEBUG", "LOADAOF"))
	require.Equal(t, want, p.do("DEBUG", "DIGEST"))
}
