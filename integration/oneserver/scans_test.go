//go:build integration

package oneserver

import (
	"maps"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

func TestCollectionScansFollowTheirKey(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	members, pairs := map[string]bool{}, []string{}
	for i := range 2000 {
		name := strconv.Itoa(i) + ".5"
		members[name], pairs = true, append(pairs, name, name)
	}
	for scan, add := range map[string]string{"HSCAN": "HSET", "SSCAN": "SADD", "ZSCAN": "ZADD"} {
		c.at(0).Must(add, "{b}"+scan, pairs)
	}
	calls := 0
	entry := func() *proc.Node { return c.at(calls % 3) }
	const script = "return redis.call(ARGV[1], KEYS[1], tostring(tonumber(ARGV[3])), 'COUNT', 200)"
	type pager func(argv []string) resp.Value
	direct := func(argv []string) resp.Value { return entry().MustReply(argv) }
	// newWalk returns a function that fetches up to that many pages, and the members that it has not seen.
	newWalk := func(scan string, page pager) (walk func(pages int) (ended bool), missing map[string]bool) {
		cursor := "0"
		missing = maps.Clone(members)
		return func(pages int) bool {
			for range pages {
				calls++
				reply := page([]string{scan, "{b}" + scan, cursor, "COUNT", "200"})
				for _, name := range reply.Elems[1].Texts() {
					delete(missing, name)
				}
				cursor = reply.Elems[0].Text()
				if cursor == "0" {
					return true
				}
			}
			return false
		}, missing
	}

	var afterMove []func()
	for _, scan := range []string{"HSCAN", "SSCAN", "ZSCAN"} {
		for name, page := range map[string]pager{
			"command": direct,
			"script":  func(argv []string) resp.Value { return entry().MustReply("EVAL", script, 1, argv[1], argv) },
			"transaction across shards": func(argv []string) resp.Value {
				return entry().Send([]string{"MULTI"}, argv, []string{"INCR", "a"}, []string{"EXEC"})[3].Elems[0]
			},
		} {
			walk, missing := newWalk(scan, page)
			require.False(t, walk(4))
			afterMove = append(afterMove, func() {
				require.True(t, walk(20), "%s in a %s", scan, name)
				require.Empty(t, missing, "%s in a %s", scan, name)
			})
		}

		walk, missing := newWalk(scan, func(argv []string) resp.Value {
			if calls%2 == 0 {
				return direct(argv)
			}
			reply := c.Nodes[0].MustReply(argv)
			_, err := strconv.ParseUint(reply.Elems[0].Text(), 10, 32)
			require.NoError(t, err, "a cursor of the client port has no mark")
			return reply
		})
		require.True(t, walk(20), "%s on both ports", scan)
		require.Empty(t, missing)

		walk, _ = newWalk(scan, func(argv []string) resp.Value { return entry().MustReply("EVAL", script, 2, argv[1], "a", argv) })
		require.True(t, walk(20), "%s on the copies of several entry nodes", scan)
	}
	s := slot.OfString("b")
	c.Nodes[0].MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", c.Nodes[1].ID)
	c.Nodes[1].AwaitReply("1", "EXISTS", "{b}SSCAN")
	for _, finish := range afterMove {
		finish()
	}
}
