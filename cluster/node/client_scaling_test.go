package node

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// clientScaling lists the per-client structures. In a request, # stands for a number from 0 to the size.
var clientScaling = []struct {
	name    string
	clients string // sent by each of size clients
	blocks  bool
	stays   bool   // the request wakes none of them
	request string // measured; a part in braces is repeated size times, and the cost is divided by size
	undo    string
}{
	{name: "BLPOP", clients: "BLPOP q 0", blocks: true, request: "RPUSH q job"},
	{name: "BZPOPMIN", clients: "BZPOPMIN q 0", blocks: true, request: "ZADD q 1 job"},
	{name: "XREADGROUP", clients: "XREADGROUP GROUP g c# BLOCK 0 NOACK STREAMS s >", blocks: true, request: "XADD s MAXLEN 1 * f v"},
	{name: "XREAD future ids", clients: "XREAD BLOCK 0 STREAMS s 99999999999999-#", blocks: true, stays: true, request: "XADD s MAXLEN 1 * f v"},
	{name: "watchers", clients: "WATCH k", request: "SET k v"},
	{name: "channels", clients: "SUBSCRIBE c#", request: "PUBLISH c m"},
	{name: "patterns", clients: "PSUBSCRIBE c#:*", request: "PUBLISH channel m"},
	{name: "patterns without prefix", clients: "PSUBSCRIBE *:#:*", request: "PUBLISH user:x:seen m"},
	{name: "tracked keys", clients: "CLIENT TRACKING ON;GET k#", request: "SET k v"},
	{name: "tracked prefixes", clients: "CLIENT TRACKING ON BCAST PREFIX k#:", request: "SET k1:a v"},
	{name: "CLIENT KILL ID", clients: "PING", request: "CLIENT KILL ID 999999999"},
	{name: "WATCH arguments", request: "WATCH {k#}", undo: "UNWATCH"},
	{name: "PREFIX arguments", request: "CLIENT TRACKING ON BCAST {PREFIX k#:}", undo: "CLIENT TRACKING OFF"},
	{name: "SUBSCRIBE arguments", request: "SUBSCRIBE {c#}", undo: "RESET"},
	{name: "PSUBSCRIBE arguments", request: "PSUBSCRIBE {c#*}", undo: "RESET"},
	{name: "BLPOP arguments", request: "BLPOP {k#} 0.001"},
	{name: "MULTI queue", request: "MULTI;{GET k#;}EXEC"},
}

func numberedRequests(template string, i int) string {
	return strings.ReplaceAll(template, "#", strconv.Itoa(i))
}

func encodeRequests(requests string) (encoded []byte) {
	for line := range strings.SplitSeq(requests, ";") {
		if words := strings.Fields(line); len(words) > 0 {
			encoded = append(encoded, request(words...)...)
		}
	}
	return encoded
}

// BenchmarkClientScaling reports the event loop's time per unit of work at two sizes, and their ratio as "growth":
// 1 means that the cost follows the work, 10 that it follows the size of the structure.
func BenchmarkClientScaling(b *testing.B) {
	for _, x := range clientScaling {
		var base float64
		for _, size := range []int{400, 4000} {
			b.Run(fmt.Sprintf("%s/%d", x.name, size), func(b *testing.B) {
				s := serve(b, "loglevel", "warning", "hz", "1")
				write := func(c *client, encoded []byte) {
					_, err := c.Write(encoded)
					require.NoError(b, err)
				}
				roundTrip := func(c *client, encoded []byte) {
					write(c, append(encoded, request("PING", "done")...))
					for !strings.Contains(c.read(), "done") {
						continue
					}
				}
				c := s.dial()
				c.do("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
				var others []*client
				for i := 0; x.clients != "" && i < size; i++ {
					others = append(others, s.dial())
					if encoded := encodeRequests(numberedRequests(x.clients, i)); x.blocks {
						write(others[i], encoded)
					} else {
						roundTrip(others[i], encoded)
					}
					awaitBlocked(s, x.blocks, i+1)
				}
				requests, units := x.request, 1
				if head, rest, ok := strings.Cut(requests, "{"); ok {
					part, tail, _ := strings.Cut(rest, "}")
					for i := range size {
						head += numberedRequests(part, i) + " "
					}
					requests, units = head+tail, size
				}
				encoded, before := encodeRequests(requests+";"+x.undo), s.srv.Stats.RoundNs.Load()
				for i := 0; b.Loop(); i = (i + 1) % size {
					roundTrip(c, encoded)
					if x.blocks && !x.stays {
						others[i].read()
						write(others[i], encodeRequests(numberedRequests(x.clients, i)))
					}
					awaitBlocked(s, x.blocks, size)
				}
				cost := float64(s.srv.Stats.RoundNs.Load()-before) / float64(b.N*units)
				b.ReportMetric(cost, "ns/op")
				if base == 0 {
					base = cost
				}
				b.ReportMetric(cost/base, "growth")
			})
		}
	}
}

func TestAnEntryWakesOneConsumerOfEachGroup(t *testing.T) {
	const consumers = 40
	s := serve(t)
	c := s.dial()
	var blocked []*client
	for i := range consumers {
		group := "g" + strconv.Itoa(i%2)
		c.do("XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
		blocked = append(blocked, s.dial())
		blocked[i].send("XREADGROUP", "GROUP", group, strconv.Itoa(i), "BLOCK", "0", "STREAMS", "s", ">")
		awaitBlocked(s, true, i+1)
	}
	c.do("CONFIG", "RESETSTAT")
	for i := range 2 {
		id := c.do("XADD", "s", "*", "f", "v")
		require.Contains(t, blocked[2*i].read(), id)
		require.Contains(t, blocked[2*i+1].read(), id)
	}
	lookups, err := strconv.Atoi(c.info("keyspace_hits"))
	require.NoError(t, err)
	require.Positive(t, lookups)
	require.Less(t, lookups, consumers, "idle consumers are not run")

	c.do("DEL", "s")
	for _, consumer := range blocked[4:] {
		require.True(t, strings.HasPrefix(consumer.read(), "-"))
	}
}

func TestAnEntryWakesOnlyReadersOfEarlierIDs(t *testing.T) {
	const readers = 41
	s := serve(t)
	c := s.dial()
	var blocked [readers]*client
	for i := range readers {
		id := i * 17 % readers
		blocked[id] = s.dial()
		blocked[id].send("XREAD", "BLOCK", "0", "STREAMS", "s", "s", "999", strconv.Itoa(id))
		awaitBlocked(s, true, i+1)
	}
	for id, reader := range blocked {
		added := c.do("XADD", "s", strconv.Itoa(id+1), "f", "v")
		require.Contains(t, reader.read(), added)
	}
	lookups, err := strconv.Atoi(c.info("keyspace_hits"))
	require.NoError(t, err)
	require.LessOrEqual(t, lookups, 4*readers, "each reader runs once")
}

// awaitBlocked keeps the clients' arrival order, so that the benchmark knows which one is served next.
func awaitBlocked(s *testNode, blocks bool, n int) {
	for blocks && s.disp.Stats.Blocked.Load() < int64(n) {
		time.Sleep(time.Microsecond)
	}
}
