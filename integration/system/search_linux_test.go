package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/integration/proc"
)

// The documents of the search model change only between rounds. The model is read back from the keys after each round, because
// faults may lose some.

const itemsPerLane = 12

var searchWords = strings.Fields("oak elm ash fir")

type searchItem struct {
	key, words, tag string
	number          int
}

type searchModel struct {
	r         *rand.Rand
	documents []searchItem // sorted by key
}

func itemKey(l *lane, i int) string { return fmt.Sprint(l.tag, "item", i) }

func (w *world) startSearch(r *rand.Rand) {
	w.nodes[0].AwaitReply("OK", strings.Fields("FT._CREATEIFNX model FILTER exists(@number) SCHEMA words TEXT tag TAG number NUMERIC"))
	w.search = &searchModel{r: r}
	w.search.edit(w)
}

func (m *searchModel) edit(w *world) {
	for _, l := range w.lanes {
		var commands [][]string
		for i := range itemsPerLane {
			key, words := itemKey(l, i), oneOf(m.r, searchWords...)+" "+oneOf(m.r, searchWords...)
			put := []string{"HSET", key, "words", words, "tag", oneOf(m.r, searchWords...), "number", strconv.Itoa(m.r.IntN(100))}
			commands = append(commands, [][]string{put, put, put, {"DEL", key}, {"PEXPIRE", key, "1"}, {"EXISTS", key}}[m.r.IntN(6)])
		}
		w.awaitPrimary(l).Send(commands...)
	}
	m.read(w)
}

func (m *searchModel) read(w *world) {
	w.within(w.recoveryLimit(), "the documents are readable, and those with an expiry time are gone", func() bool {
		m.documents = nil
		for _, l := range w.lanes {
			var commands [][]string
			for i := range itemsPerLane {
				commands = append(commands, []string{"PTTL", itemKey(l, i)}, []string{"HMGET", itemKey(l, i), "words", "tag", "number"})
			}
			replies := w.awaitPrimary(l).Send(commands...)
			for i := range itemsPerLane {
				ttl, fields := replies[2*i].Int, replies[2*i+1].Texts()
				if ttl >= 0 || len(fields) != 3 {
					return false
				} else if number, err := strconv.Atoi(fields[2]); err == nil {
					m.documents = append(m.documents, searchItem{itemKey(l, i), fields[0], fields[1], number})
				}
			}
		}
		return true
	})
	slices.SortFunc(m.documents, func(a, b searchItem) int { return strings.Compare(a.key, b.key) })
}

// draw returns a query, and the keys that it finds by brute force.
func (m *searchModel) draw() (argv, keys []string) {
	word, tag, low, negate := oneOf(m.r, searchWords...), oneOf(m.r, searchWords...), m.r.IntN(100), oneOf(m.r, "", "-")
	for _, d := range m.documents {
		if strings.Contains(d.words, word) || d.number >= low && (d.tag == tag) == (negate == "") {
			keys = append(keys, d.key)
		}
	}
	query := fmt.Sprintf("%s | (@number:[%d +inf] %s@tag:{%s})", word, low, negate, tag)
	return []string{"FT.SEARCH", "model", query, "NOCONTENT", "LIMIT", "0", "1000", "DIALECT", "2"}, keys
}

// check reports whether n has answered. An answer must equal the model, or unless exact is set, have no key twice.
func (m *searchModel) check(w *world, n *node, exact bool) bool {
	argv, want := m.draw()
	reply := n.ask(argv)[0]
	if len(reply.Elems) == 0 {
		return false
	}
	got := slices.Compact(slices.Sorted(slices.Values(reply.Texts()[1:])))
	if int(reply.Elems[0].Int) != len(got) || exact && !slices.Equal(got, want) {
		w.fail(fmt.Sprintf("%s: %q found %s instead of %v", n, argv[2], proc.Text(reply), want))
	}
	return true
}

// probeSearch runs between the operations of a round. Strict mode with a synced AOF loses no document in any fault.
func (w *world) probeSearch() {
	if m := w.search; m != nil {
		if n := w.pick(m.r, anyRole); n != nil {
			m.check(w, n, len(w.faults) == 0 || w.strict && w.disk == aofAlways)
		}
	}
}

func judgeSearch(w *world, _ keySet) {
	if m := w.search; m != nil {
		for _, update := range []func(*world){m.read, m.edit} {
			update(w)
			for _, n := range w.nodes {
				w.within(w.recoveryLimit(), n.name+" answers a query", func() bool { return m.check(w, n, true) })
			}
		}
	}
}
