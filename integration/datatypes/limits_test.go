package datatypes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// words returns the words of a command, followed by n repetitions of a format that may contain the index.
func words(command string, n int, format string) []string {
	all := strings.Fields(command)
	for i := range n {
		all = append(all, strings.Fields(strings.ReplaceAll(format, "%d", fmt.Sprint(i)))...)
	}
	return all
}

// Each case has a request that is too expensive, and an ordinary one on the same data that must be accepted.
func TestExpensiveCommandsAreRefused(t *testing.T) {
	t.Parallel()
	const workLimit, pathLimit = "work limit", "too many steps"
	random, noise := rand.New(rand.NewPCG(1, 2)), make([]byte, 1<<20)
	for i := range noise {
		noise[i] = "ab"[random.IntN(2)]
	}
	var vectors [][]string
	for i := range 2100 {
		vectors = append(vectors, words(fmt.Sprintf(`VADD k VALUES 2 1 %d %d SETATTR {"n":%d} EF 10`, i, i, i), 0, ""))
	}
	one := func(command string) []string { return strings.Fields(command) }
	array, document := []string{"ARSET", "k", "0", string(noise)}, []string{"JSON.SET", "k", "$", "[0" + strings.Repeat(",0", 100_000) + "]"}
	// Loading is quicker than adding elements with a large M. The piece has one-dimensional elements without links.
	piece := []byte{1, 0, 1, 0x80, 0x20, 0, 0}
	for i := range 2100 {
		piece = append(piece, 2, byte(i>>8), byte(i), 0, 1, 1, 0, 0, 0, 0)
	}
	n := proc.NewNode(t, append(directives, "--appendonly", "yes")...).Start()
	for _, c := range []struct {
		setup               [][]string
		ordinary, excessive []string
		refusal             string
	}{
		{[][]string{array}, one("ARGREP k - + RE (.*a){200}c"), one("ARGREP k - + RE a[ab]{200}c"), workLimit},
		{[][]string{array}, one("ARGREP k - + GLOB *abc*"), one("ARGREP k - + GLOB *[" + strings.Repeat("c", 1000) + "]"), workLimit},
		{[][]string{array}, one(`ARGREP k - + NOCASE RE [B-\xff]`), one("ARGREP k - + NOCASE RE " + strings.Repeat("[B-\xff]", 100)), "too large"},
		{[][]string{{"VLOADCHUNK", "k", string(piece)}}, one("VSIM k VALUES 1 1 EF 1000000"), one("VADD k VALUES 1 1 new M 4096"), "may not exceed"},
		{
			vectors, append(one("VSIM k ELE 0 TRUTH FILTER"), ".n in ["+strings.Join(words("", 9000, "-1%d"), ",")+"]"),
			append(one("VSIM k ELE 0 TRUTH FILTER"), strings.Repeat(".n+", 20_000)+"1<0"), workLimit,
		},
		{vectors[:1], one("VSIM k ELE 0 FILTER .n%7"), one("VSIM k ELE 0 FILTER " + strings.Repeat("(", 200)), "nesting"},
		{[][]string{document}, words("JSON.GET k", 2, "$..a%d"), words("JSON.GET k", 1000, "$..a%d"), pathLimit},
		{[][]string{document}, append(words("JSON.MGET", 1000, "k"), "$[0]"), append(words("JSON.MGET", 1000, "k"), "$..a"), pathLimit},
		{
			[][]string{one(`JSON.SET k $ ["a"]`)}, one(`JSON.GET k $[?@=~"(?i)[a-z]\\pL"]`),
			one(`JSON.GET k $[?@=~"(?i)` + strings.Repeat("[B-\U0001e942]", 100) + `"]`), pathLimit,
		},
		{[][]string{one("CMS.INITBYDIM k 1 4096")}, words("CMS.INCRBY k", 100, "%d 1"), []string{"CMS.INCRBY", "k", string(noise), "1"}, workLimit},
		{[][]string{one("CMS.INITBYDIM k 1000000 5")}, words("CMS.MERGE k 2", 2, "k"), words("CMS.MERGE k 100", 100, "k"), workLimit},
		{
			[][]string{one("TDIGEST.CREATE k COMPRESSION 10000"), words("TDIGEST.ADD k", 10_000, "%d")},
			words("TDIGEST.MERGE to 2", 2, "k"), words("TDIGEST.MERGE to 100", 100, "k"), workLimit,
		},
		{[][]string{one("TOPK.RESERVE k 100000")}, words("TOPK.QUERY k", 10, "%d"), words("TOPK.QUERY k", 10_000, "%d"), workLimit},
		{[][]string{one("TOPK.RESERVE k 1 1 64 0.9"), one("TOPK.INCRBY k held 300")}, one("TOPK.ADD k a"), words("TOPK.INCRBY k", 100, "%d 100000"), workLimit},
		{
			[][]string{one("CF.RESERVE k 510 BUCKETSIZE 255 MAXITERATIONS 65535 EXPANSION 0")},
			words("CF.INSERT k ITEMS", 100, "a%d"), words("CF.INSERT k ITEMS", 10_000, "%d"), workLimit,
		},
		{
			[][]string{one("BF.RESERVE k 1e-300 200")},
			words("BF.MADD k", 100, "a%d"), append(words("BF.MADD k", 50_000, "same"), "last"), workLimit,
		},
	} {
		name := fmt.Sprintf("%.40q", c.excessive[:min(6, len(c.excessive))])
		n.Must("DEL", "k", "to")
		send(n, slices.Concat(c.setup, [][]string{c.ordinary}))
		reply := n.Send(c.excessive)[0]
		if len(reply.Elems) > 0 { // a write that has applied its first items
			reply = reply.Elems[len(reply.Elems)-1]
			n.Must("RENAME", "k", c.excessive[0])
		}
		require.ErrorContains(t, reply.Err(), c.refusal, name)
	}
	// An import is exempt from the limits, and so is the replay of its commands after the restart.
	send(n, [][]string{
		one("CLIENT IMPORT-STREAM"),
		one("CMS.INITBYDIM wide 1000000 5"), words("CMS.MERGE wide 100", 100, "wide"),
		one("TOPK.RESERVE deep 1 1 4096 0.9"), one("TOPK.INCRBY deep a 100000"),
	})
	digest := n.Must("DEBUG", "DIGEST")
	n.Restart()
	require.Equal(t, digest, n.Must("DEBUG", "DIGEST"), "the AOF has only the items that were applied")
}
