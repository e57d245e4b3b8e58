package datatypes

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// vectorCalls generates commands on a few small sets, for which every search is exact.
type vectorCalls struct{ *rand.Rand }

var vectorKeys = []struct {
	name            string
	dim             int
	reduce, options string
}{
	{"int8", 37, "", ""}, {"f32", 43, "", "NOQUANT M 32"}, {"bin", 70, "", "BIN"}, {"reduced", 21, "REDUCE 9", "Q8 EF 50"},
	{"reducedf32", 8, "REDUCE 8", "NOQUANT"},
}

func (g vectorCalls) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g vectorCalls) vector(dim int) []string {
	words, v := []string{"VALUES", strconv.Itoa(dim)}, make([]float32, dim)
	for i := range v {
		v[i] = float32(g.NormFloat64())
		words = append(words, fmt.Sprint(v[i]))
	}
	if g.IntN(2) == 0 {
		return words
	}
	return []string{"FP32", blob(v)}
}

func blob(v []float32) string {
	b, _ := binary.Append(nil, binary.LittleEndian, v)
	return string(b)
}

func (g vectorCalls) expression(depth int) string {
	switch n := g.IntN(6); {
	case depth == 0 || n == 0:
		return g.pick(".n", ".n", ".n", ".s", ".s", ".l", ".x", "0", "1", "2.5", "-3", `"a"`, `'2'`, `""`, "null ", `[1, "a", 3]`)
	case n == 1:
		return g.pick("(", "not (", "!(") + g.expression(depth-1) + ")"
	}
	operator := g.pick("and", "or", "&&", "||", "==", "!=", "<", "<=", ">", ">=", "in", "+", "-", "*", "/", "%", "**")
	return g.expression(depth-1) + " " + operator + " " + g.expression(depth-1)
}

func (g vectorCalls) attributes() string {
	if g.IntN(8) == 0 {
		return g.pick("text", "[1]", "{}")
	}
	return fmt.Sprintf(`{"o":{"n":9},"n":%d,"s":%s,"l":[%d,"a"],"x":%s}`, g.IntN(4), g.pick(`"a"`, `"ab"`, `"2"`, `""`), g.IntN(3),
		g.pick("true", "false", "null", "{}", "-0.5"))
}

func (g vectorCalls) next() []string {
	k, element := vectorKeys[g.IntN(len(vectorKeys))], fmt.Sprint("e", g.IntN(12))
	key := k.name
	if g.IntN(15) == 0 { // arguments that do not fit the key
		key = g.pick("string", "int8", "bin", "reduced")
	}
	call := func(name string, args ...[]string) []string {
		return slices.Concat(append([][]string{{name, key}}, args...)...)
	}
	words := func(choices ...string) []string { return strings.Fields(g.pick(choices...)) }
	maybe := func(args ...string) []string { return args[:len(args)*g.IntN(2)] }
	switch g.IntN(16) {
	case 0, 1, 2, 3:
		return call("VADD", words(k.reduce), g.vector(k.dim), words(element+" "+k.options), maybe("SETATTR", g.attributes()),
			words("", "", "", "", "", "", "CAS", "EF 0", "M 3", "M"))
	case 4:
		return call("VREM", words(element))
	case 5:
		return call("VSETATTR", []string{element, g.pick("", g.attributes(), g.attributes())})
	case 6:
		return call(g.pick("VGETATTR", "VISMEMBER"), words(element))
	case 7, 8:
		return call("VEMB", words(element), words("", "", "RAW", "RAW", "other"))
	case 9:
		return call(g.pick("VCARD", "VDIM", "VINFO"))
	case 10:
		return call("VRANGE", words("-", "-", "+", "[e1", "(e1", "(e35", "[", "e"), words("+", "+", "-", "[e7", "(e7", "[e0", "e"), words("", "0", "3", "-1", "x"))
	case 11:
		return call("VRANDMEMBER", words("0", "20", "x", "20 1"))
	}
	target := words("ELE " + element)
	if g.IntN(2) == 0 {
		target = g.vector(k.dim)
	}
	return call("VSIM", target, words("COUNT 20"), maybe("WITHSCORES"), maybe("WITHATTRIBS"), maybe("FILTER", g.expression(3)),
		words("", "", "", "TRUTH", "NOTHREAD", "EF 500", "EPSILON 0.4321", "COUNT 0", "EF", "FILTER-EF 0"))
}

// churn adds, replaces and removes elements of each of vectorKeys.
func churn(n *proc.Node, seed uint64, operations int) {
	g := vectorCalls{rand.New(rand.NewPCG(seed, 1))}
	var calls [][]string
	for range operations {
		for _, k := range vectorKeys {
			element := strconv.Itoa(g.IntN(400))
			if g.IntN(5) == 0 {
				calls = append(calls, []string{"VREM", k.name, element})
			} else {
				calls = append(calls, slices.Concat([]string{"VADD", k.name}, strings.Fields(k.reduce), g.vector(k.dim),
					strings.Fields(element+" EF 30 "+k.options), []string{"SETATTR", g.attributes()}))
			}
		}
	}
	send(n, calls)
}

func TestReplicaBuildsTheSameGraph(t *testing.T) {
	t.Parallel()
	primary, replica := proc.NewNode(t, append(directives, "--repl-diskless-sync-delay", "0")...).Start(), proc.NewNode(t, directives...).Start()
	churn(primary, 0, 400)
	replica.Must("REPLICAOF", primary.Host, primary.Port)
	churn(primary, 1, 200) // during the snapshot
	replica.AwaitCaughtUp(primary)
	churn(primary, 2, 200)
	replica.AwaitCaughtUp(primary)
	for _, k := range vectorKeys {
		require.True(t, primary.Must("DUMP", k.name) == replica.Must("DUMP", k.name), k.name)
	}
}
