package node

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A worker that pops a job must not read the job's data from a stale cache.
func TestInvalidationsPrecedeTheReplyToAWokenClient(t *testing.T) {
	s := serve(t)
	for name, commands := range map[string][]string{
		"pipeline":    {"SET data new", "LPUSH queue job"},
		"transaction": {"MULTI", "SET data new", "LPUSH queue job", "EXEC"},
		"script":      {"EVAL redis.call('SET',KEYS[1],'new');redis.call('LPUSH',KEYS[2],'job') 2 data queue"},
	} {
		worker, producer := s.dial(), s.dial()
		require.Equal(t, "OK", producer.do("SET", "data", "old"))
		require.Contains(t, worker.do("HELLO", "3"), "proto 3")
		require.Equal(t, "OK", worker.do("CLIENT", "TRACKING", "ON"))
		require.Equal(t, "old", worker.do("GET", "data"))
		worker.send("BLPOP", "queue", "0")
		eventually(t, func() bool { return producer.info("blocked_clients") == "1" }, "the worker waits")
		for _, command := range commands {
			producer.send(strings.Fields(command)...)
		}
		require.Equal(t, "[invalidate [data]]", worker.read(), name)
		require.Equal(t, "[queue job]", worker.read(), name)
	}
}

// A client that caches the reply would otherwise keep it for ever, because the server forgets a key when it invalidates it.
func TestAWokenReadIsInvalidatedOnlyAfterItsReply(t *testing.T) {
	s := serve(t)
	reader, consumer, producer := s.dial(), s.dial(), s.dial()
	require.Equal(t, "OK", producer.do("XGROUP", "CREATE", "events", "group", "0", "MKSTREAM"))
	require.Contains(t, reader.do("HELLO", "3"), "proto 3")
	require.Equal(t, "OK", reader.do("CLIENT", "TRACKING", "ON"))
	reader.send("XREAD", "BLOCK", "0", "STREAMS", "events", "$")
	eventually(t, func() bool { return producer.info("blocked_clients") == "1" }, "the reader waits")
	consumer.send("XREADGROUP", "GROUP", "group", "c", "BLOCK", "0", "STREAMS", "events", ">")
	eventually(t, func() bool { return producer.info("blocked_clients") == "2" }, "the consumer waits")
	require.Equal(t, "1-1", producer.do("XADD", "events", "1-1", "field", "first"))
	require.Contains(t, consumer.read(), "first")
	reply := reader.read()
	for strings.Contains(reply, "invalidate") {
		reply = reader.read()
	}
	require.Contains(t, reply, "first")
	require.Equal(t, "1-2", producer.do("XADD", "events", "1-2", "field", "second"))
	require.Equal(t, "[invalidate [events]]", reader.do("PING"))
}

func TestAWokenTrackingClientGetsAnEntryThatIsDeletedNext(t *testing.T) {
	s := serve(t)
	reader, producer := s.dial(), s.dial()
	require.Contains(t, reader.do("HELLO", "3"), "proto 3")
	require.Equal(t, "OK", reader.do("CLIENT", "TRACKING", "ON"))
	reader.send("XREAD", "BLOCK", "3000", "STREAMS", "events", "$")
	eventually(t, func() bool { return producer.info("blocked_clients") == "1" }, "the reader waits")
	_, err := io.WriteString(producer, request("XADD", "events", "1-1", "field", "last")+request("DEL", "events"))
	require.NoError(t, err)
	require.Equal(t, "[invalidate [events]]", reader.read())
	require.Contains(t, reader.read(), "last")
}

func TestAWokenReadWithOptInIsInvalidatedAfterItsReply(t *testing.T) {
	s := serve(t)
	reader, producer := s.dial(), s.dial()
	require.Contains(t, reader.do("HELLO", "3"), "proto 3")
	require.Equal(t, "OK", reader.do("CLIENT", "TRACKING", "ON", "OPTIN"))
	require.Equal(t, "OK", reader.do("CLIENT", "CACHING", "YES"))
	reader.send("XREAD", "BLOCK", "0", "STREAMS", "events", "0")
	eventually(t, func() bool { return producer.info("blocked_clients") == "1" }, "the reader waits")
	require.Equal(t, "1-1", producer.do("XADD", "events", "1-1", "field", "first"))
	require.Equal(t, "[invalidate [events]]", reader.read())
	require.Contains(t, reader.read(), "first")
	require.Equal(t, "1-2", producer.do("XADD", "events", "1-2", "field", "second"))
	require.Equal(t, "[invalidate [events]]", reader.do("PING"))
}
