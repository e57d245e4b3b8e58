//go:build integration

package datatypes

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
)

// arrayCalls generates calls whose indexes are mostly below span.
type arrayCalls struct {
	*rand.Rand
	span int
}

func (g arrayCalls) pick(words string) string {
	all := strings.Fields(words)
	return all[g.IntN(len(all))]
}

func (g arrayCalls) index() string {
	switch g.IntN(60) {
	case 0:
		return g.pick(maxArrayIndex + " 18446744073709551613 18446744073709551615 9223372036854775807 9223372036854775808 4294967296")
	case 1:
		return g.pick("-1 x +3 007 -0 1.0 18446744073709551616 -01 -9223372036854775809")
	}
	return strconv.Itoa(g.IntN(g.span))
}

func (g arrayCalls) value() string {
	switch g.IntN(12) {
	case 0:
		return strings.Repeat("long", g.IntN(3)*g.IntN(30)*g.IntN(30))
	case 1, 2:
		return strconv.FormatFloat(float64(g.IntN(5000)-5000)/100, 'f', 1+g.IntN(2), 64)
	case 3:
		return g.pick("0 -0 -0.0 1e3 0x10 007 +5 .5 1e30 nan 9223372036854775807 -9223372036854775808 0.30000000000000004")
	case 4, 5, 6:
		return strconv.Itoa(g.IntN(300) - 50)
	}
	return g.pick("a A ab Abc abcdefghi a.c a\\b b)a é É \xff a\x00b")
}

// repeat returns between one and most groups of arguments.
func (g arrayCalls) repeat(most int, group ...func() string) (args []string) {
	for range 1 + g.IntN(most) {
		for _, arg := range group {
			args = append(args, arg())
		}
	}
	return args
}

func (g arrayCalls) predicates() (args []string) {
	for range 1 + g.IntN(3) {
		args = append(args, [][]string{
			{"EXACT", g.value()}, {"MATCH", g.pick("a B 1 . é")}, {"GLOB", g.pick("* a* ?? [A-B]* *[^0-9] a\\.c")},
			{"RE", g.pick(`^a b$ ^..$ a.b ^-?\d+\.\d{2}$ (ab|1)+ [[:upper:]] [\] b) é \xff \<b a{,2}c (?i)ABC [^]a] \y (a)\1`)},
		}[g.IntN(4)]...)
	}
	for range g.IntN(3) {
		args = append(args, strings.Split(g.pick("AND OR NOCASE NOCASE WITHVALUES LIMIT,3 LIMIT,0"), ",")...)
	}
	return args
}

func (g arrayCalls) call() []string {
	key, batch := g.pick("a a a a b b ring ring ring string"), min(g.span/2, 100)
	if g.IntN(400) == 0 {
		return []string{"DEL", g.pick("a b ring")}
	}
	name := g.pick("ARSET ARSET ARMSET ARINSERT ARSEEK ARDEL ARDELRANGE ARRING ARGET ARMGET ARGETRANGE ARSCAN ARGREP ARGREP AROP AROP " +
		"ARLASTITEMS ARCOUNT ARLEN ARNEXT ARINFO")
	if key == "ring" && g.IntN(2) == 0 {
		name = "ARRING"
	}
	var args []string
	switch name {
	case "ARSET":
		args = append([]string{g.index()}, g.repeat(batch, g.value)...)
	case "ARMSET":
		args = g.repeat(8, g.index, g.value)
	case "ARINSERT":
		args = g.repeat(batch, g.value)
	case "ARRING":
		args = append([]string{strconv.Itoa(g.span/2 + g.IntN(4)/3*g.IntN(g.span) - g.IntN(8)/7*g.span/2)}, g.repeat(batch, g.value)...)
	case "ARSEEK", "ARGET":
		args = []string{g.index()}
	case "ARDEL", "ARMGET":
		args = g.repeat(5, g.index)
	case "ARDELRANGE":
		args = g.repeat(2, g.index, g.index)
	case "ARGETRANGE":
		args = []string{g.index(), g.index()}
	case "ARSCAN":
		args = []string{g.index(), g.index(), "LIMIT", strconv.Itoa(g.IntN(100))}[:2+2*g.IntN(2)]
	case "ARGREP":
		args = append([]string{g.pick("- + " + g.index()), g.pick("- + " + g.index())}, g.predicates()...)
	case "AROP":
		args = append([]string{g.index(), g.index()}, strings.Split(g.pick("SUM SUM SUM MIN MAX AND OR XOR USED MATCH,a"), ",")...)
	case "ARLASTITEMS":
		args = []string{strconv.Itoa(g.IntN(g.span) - 1), "REV"}[:1+g.IntN(2)]
	}
	switch g.IntN(60) {
	case 0:
		args = append(args, "extra")
	case 1:
		args = args[:g.IntN(len(args)+1)]
	}
	return slices.Concat([]string{name, key}, args)
}

// appendTyped prints a reply with its RESP types.
func appendTyped(dst []byte, v resp.Value) []byte {
	dst = fmt.Appendf(dst, "(%c %d %q", v.Kind, v.Int, v.Str)
	for _, e := range v.Elems {
		dst = appendTyped(dst, e)
	}
	return append(dst, ')')
}

func requireSameReplies(t *testing.T, redis, sextant *client.Client, calls ...[]string) {
	t.Helper()
	var replies [2][]string
	for server, c := range []*client.Client{redis, sextant} {
		values, err := c.Pipeline(calls)
		require.NoError(t, err)
		for i, reply := range values {
			if calls[i][0] == "ARINFO" && len(reply.Elems) > 0 { // the other fields describe the layout
				reply.Elems = reply.Elems[:6]
			}
			replies[server] = append(replies[server], string(appendTyped(nil, reply)))
		}
	}
	for i, call := range calls {
		if replies[0][i] != replies[1][i] {
			t.Fatalf("%.30q\nRedis:   %.1000s\nSextant: %.1000s", call, replies[0][i], replies[1][i])
		}
	}
}

// doublesPayload returns an array of random elements that Redis stores as doubles.
func doublesPayload(rnd *rand.Rand, n int) string {
	length := func(dst []byte, n int) []byte { return binary.BigEndian.AppendUint32(append(dst, 0x80), uint32(n)) }
	payload := append(length([]byte{rdb.TypeArray}, n), 0)
	for i := range n {
		word := rnd.Uint64()
		if i%4 > 0 {
			word = math.Float64bits(rnd.NormFloat64() * math.Pow10(rnd.IntN(32)-8))
		}
		payload = binary.LittleEndian.AppendUint64(append(length(payload, i), 2), word&^3)
	}
	payload = append(payload, rdb.Version, 0)
	return string(binary.LittleEndian.AppendUint64(payload, rdb.CRC64(0, payload)))
}

func TestArraysAgainstRedis(t *testing.T) {
	t.Parallel()
	redis := proc.NewNodeOf(t, proc.PinnedRedis(t), directives...).Start()
	sextant := proc.NewNode(t, directives...).Start()
	theirs, ours := redis.Dial(), sextant.Dial()
	contents := func(keys ...string) (calls [][]string) {
		for _, key := range keys {
			calls = append(calls, []string{"ARSCAN", key, "0", maxArrayIndex}, []string{"ARNEXT", key})
		}
		return calls
	}
	keys := []string{"a", "b", "ring"}
	for seed, span := range []int{6, 12, 100, 1000} {
		g := arrayCalls{rand.New(rand.NewPCG(uint64(seed), 28)), span}
		for _, c := range []*client.Client{theirs, ours} {
			hello, err := c.Do("HELLO", strconv.Itoa(2+seed%2))
			require.NoError(t, err)
			require.NoError(t, hello.Err())
		}
		requireSameReplies(t, theirs, ours, []string{"FLUSHALL"}, []string{"SET", "string", "x"})
		for range 10 {
			calls := make([][]string, 200)
			for i := range calls {
				calls[i] = g.call()
			}
			requireSameReplies(t, theirs, ours, slices.Concat(calls, contents(keys...))...)

			// Each server continues with the other's payload.
			key := g.pick(strings.Join(keys, " "))
			if fromRedis, fromSextant := redis.Reply("DUMP", key).Str, sextant.Reply("DUMP", key).Str; len(fromRedis) > 0 {
				redis.Must("RESTORE", key, 0, string(fromSextant), "REPLACE")
				sextant.Must("RESTORE", key, 0, string(fromRedis), "REPLACE")
				requireSameReplies(t, theirs, ours, contents(key)...)
			}
		}
	}

	keys = append(keys, "doubles")
	requireSameReplies(t, theirs, ours, []string{"RESTORE", "doubles", "0", doublesPayload(rand.New(rand.NewPCG(1, 2)), 20000)})
	requireSameReplies(t, theirs, ours, contents(keys...)...)

	// Each server restarts from the other's RDB file.
	want := redis.Send(contents(keys...)...)
	for _, n := range []*proc.Node{redis, sextant} {
		n.Must("SAVE")
		n.Stop()
	}
	fromRedis, fromSextant := redis.ReadFile("dump.rdb"), sextant.ReadFile("dump.rdb")
	redis.WriteFile("dump.rdb", fromSextant)
	sextant.WriteFile("dump.rdb", fromRedis)
	for _, n := range []*proc.Node{redis, sextant} {
		for i, got := range n.Start().Send(contents(keys...)...) {
			require.True(t, proc.Text(want[i]) == proc.Text(got), keys[i/2])
		}
	}
}
