package keygroup

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// usageOf takes the keys of calls, which commas separate.
func usageOf(g *slot.Groups, calls string) *Usage {
	u := new(Usage)
	for call := range strings.SplitSeq(calls, ",") {
		u = u.With(g, bytes.Fields([]byte(call)))
	}
	return u
}

func TestProposal(t *testing.T) {
	g, err := (*slot.Groups)(nil).WithLines([]string{"mail in:", "sms text:", "ada cart:ada:"})
	require.NoError(t, err)
	for calls, want := range map[string]string{
		"queues:default queues:default:reserved":                   "laravel laravel-database-queues: laravel_database_queues: queues:",
		"shop_queues:default shop_queues:default:notify":           "shop_queues shop_queues:",
		"my_wiki:jobqueue:mail:ids my_wiki:jobqueue:mail:bodies":   "my_wiki:jobqueue:mail my_wiki:jobqueue:mail:",
		"my_wiki:jobqueue:mail:ids, my_wiki:jobqueue:links:ids":    "my_wiki:jobqueue my_wiki:jobqueue:",
		"my_wiki:jobqueue:ids my_wiki:lock:a":                      "my_wiki:jobqueue my_wiki:jobqueue: my_wiki:lock:",
		"my_wiki:a, my_blog:a":                                     "my_blog my_blog: my_wiki:",
		"jobs:7:lock jobs:id":                                      "jobs jobs:",
		"RS_12 RS_ab":                                              "RS RS_",
		"out:1 in:1":                                               "mail in: out:",
		"cart:ada:items, cart:bob:items":                           "ada cart: cart:ada:",
		"Locks:EX:s4kq0w8n s4kq0w8n":                               "",
		"my_wiki2:a my_wiki2:b":                                    "",
		"jobs done:1":                                              "",
		":a :b":                                                    "",
		"a\"b:1 a\"b:2":                                            "",
		"in:1 text:1 out:1":                                        "",
		"a: b: c: d: e: f: g: h: i: j: k: l: m: n: o: p: r: s: t:": "",
	} {
		require.Equal(t, want, usageOf(g, calls).Proposal(g, nil), calls)
	}
}

// Following all proposals, in any order, gives each script one slot and moves no key that a group has.
func TestProposalsWorkTogether(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	key := func() string {
		return []string{"a:", "b:", "c_d:", "c_e:", "bull:"}[r.IntN(5)] + []string{"", "x:", "y:", "x:y:", "7:"}[r.IntN(5)] + "k"
	}
	for range 2000 {
		before, err := Add(nil, []string{"old", strings.TrimSuffix(key(), "k")})
		require.NoError(t, err)
		var calls []string
		var all []*Usage
		for range 3 {
			call := key() + " " + key()
			calls = append(calls, call)
			all = append(all, usageOf(before, call))
		}
		after := before
		for _, u := range all {
			if line := u.Proposal(before, all); line != "" {
				after, err = after.WithLines([]string{line})
				require.NoError(t, err, calls)
			}
		}
		for _, call := range calls {
			keys := strings.Fields(call)
			require.Equal(t, after.OfString(keys[0]), after.OfString(keys[1]), "%q %q %q", calls, before.Lines(), after.Lines())
			if isGrouped(before, keys[0]) {
				require.Equal(t, before.OfString(keys[0]), after.OfString(keys[0]))
			}
		}
	}
}
