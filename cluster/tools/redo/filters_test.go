package redo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// nodeTarget applies steps to a standalone node, and requires that each command stays in its slot.
type nodeTarget struct {
	Target
	t     *testing.T
	node  *proc.Node
	bytes int // of the commands so far
}

func (n *nodeTarget) run(at slot.Slot, commands ...[]string) []resp.Value {
	for _, argv := range commands {
		n.bytes += len(strings.Join(argv, " "))
		for _, key := range n.node.MustReply("COMMAND", "GETKEYS", argv).Texts() {
			require.Equal(n.t, at, slot.OfString(key), "%.80q", argv)
		}
	}
	replies := n.node.Send(commands...)
	for _, reply := range replies {
		require.NoError(n.t, reply.Err())
	}
	return replies
}

func (n *nodeTarget) Derive(_ context.Context, at slot.Slot, _ int, build func() ([][]string, error)) error {
	commands, err := build()
	n.run(at, commands...)
	return err
}

func (n *nodeTarget) Read(_ context.Context, at slot.Slot, _ int, q Query) ([]resp.Value, error) {
	return n.run(at, q.Commands()...)[len(q.Before):], nil
}

func (n *nodeTarget) Ask(_ context.Context, commands ...[]string) ([]resp.Value, error) {
	return n.node.Send(commands...), nil
}

func TestFiltersDoNotCopyLargeOperands(t *testing.T) {
	node, rng := proc.NewNode(t).Start(), rand.New(rand.NewPCG(1, 2))
	for key, size := range map[string]int{"few": 20, "some": 40, "many": 5000, "more": 6000} {
		set, zset := []string{"SADD", "s:" + key}, []string{"ZADD", "z:" + key}
		for i := range size {
			member := fmt.Sprint("member", i+i%2*size)
			set, zset = append(set, member), append(zset, fmt.Sprint(rng.Float64()), member)
		}
		node.Must(set)
		node.Must(zset)
	}
	node.Must("GEOADD", "z:many", 5, 5, "town")
	target := &nodeTarget{t: t, node: node}
	r, err := New(t.Context(), target, nil)
	require.NoError(t, err)
	contents := func() (words []string) {
		switch kind := node.Do("TYPE", "to"); kind {
		case "set":
			words = slices.Sorted(slices.Values(node.MustReply("SMEMBERS", "to").Texts()))
		case "zset":
			words = node.MustReply("ZRANGE", "to", 0, -1, "WITHSCORES").Texts()
		case "list":
			words = node.MustReply("LRANGE", "to", 0, -1).Texts()
		}
		return append(words, node.Do("PTTL", "to"), node.Do("DBSIZE"))
	}
	for line, cheap := range map[string]bool{
		"ZINTERSTORE to 2 s:few z:many":                                      true,
		"ZINTERSTORE to 4 z:more z:some z:many z:few WEIGHTS 0.3 7 0.1 3":    true,
		"ZINTERSTORE to 3 z:many s:more z:few aggregate max weights 1 0.5 2": true,
		"ZINTERSTORE to 2 z:few z:many WEIGHTS inf -inf":                     true,
		"ZINTERSTORE to 3 z:many none z:more":                                true,
		"ZINTERSTORE to 2 z:many to":                                         true,
		"ZDIFFSTORE to 3 z:some s:many none":                                 true,
		"SINTERSTORE to s:more s:many s:few":                                 true,
		"SDIFFSTORE to s:few s:many":                                         true,
		"ZRANGESTORE to z:many 0 9 REV":                                      true,
		"ZRANGESTORE to z:many 9 0":                                          true,
		"GEOSEARCHSTORE to z:many FROMMEMBER town BYRADIUS 1 km":             true,
		"GEORADIUS z:many 5 5 1 km STORE to":                                 true,
		"SORT s:many ALPHA LIMIT 0 5 STORE to":                               true,
		"SORT s:few ALPHA GET {to}* STORE to":                                true,
		"SDIFFSTORE to s:many s:few s:some":                                  false,
		"ZINTERSTORE to 2 z:few z:many AGGREGATE COUNT":                      false,
	} {
		var results [2][]string
		for i := range results {
			node.Must("DEL", "to")
			node.Must("ZADD", "to", 1, "member2")
			node.Must("EXPIRE", "to", 9999)
			target.bytes = 0
			if i == 0 {
				node.Must(strings.Fields(line))
			} else {
				require.NoError(t, r.Apply(t.Context(), 0, strings.Fields(line)))
			}
			results[i] = contents()
		}
		require.Equal(t, results[0], results[1], line)
		require.Equal(t, cheap, target.bytes < 10_000, "%s: %d bytes", line, target.bytes)
	}
}
