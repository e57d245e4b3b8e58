package ft

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// hybrid runs FT.HYBRID on one shard, and returns its total and its rows as text.
func (s *shard) hybrid(t testing.TB, sc Scope, proto int, args [][]byte) (string, error) {
	h, err := ParseHybrid(s.def, args)
	if err != nil {
		return "", err
	}
	text, err := s.answer(sc, slices.Concat(argv("AGGREGATE"), h.Text.Args[1:]))
	if err != nil {
		return "", err
	}
	vector, err := s.answer(sc, slices.Concat(argv("AGGREGATE"), h.Vector.Args[1:]))
	if err != nil {
		return "", err
	}
	a, err := h.Fuse(text, vector, sc)
	if err != nil {
		return "", err
	}
	reply := readHybrid(t, proto, a)
	return fmt.Sprintf("[%s %s]", render(reply[1]), render(reply[3])), nil
}

// readHybrid returns the four names of a reply, each followed by its value.
func readHybrid(t testing.TB, proto int, a *Answer) []resp.Value {
	reply := readReply(t, proto, func(w *resp.Writer) { a.WriteHybrid(w, 1500*time.Microsecond) }).Elems
	require.Len(t, reply, 8)
	for at, want := range map[int]string{0: "total_results", 2: "results", 4: "warnings", 5: "[]", 6: "execution_time", 7: "1.5"} {
		require.Equal(t, want, render(reply[at]))
	}
	return reply
}

func (m *model) conditionWithoutVectors() condition {
	for {
		if c := m.condition(m.IntN(3)); !strings.Contains(c.query, "VECTOR_RANGE") {
			return c
		}
	}
}

// checkHybrid compares FT.HYBRID with two ordinary queries that it fuses itself.
func (m *model) checkHybrid(text, filter condition) {
	window, k, linear := 1+m.IntN(25), 1+m.IntN(25), m.IntN(2) == 0
	want := map[string]float64{}
	add := func(key string, rank int, weighted float64) {
		if !linear {
			weighted = 1 / float64(60+rank)
		}
		want[key] += weighted
	}
	ordinary, err := ParseAggregate(m.shards[0].def, slices.Concat(argv("i", text.query), argv("ADDSCORES DIALECT 2")))
	require.NoError(m.t, err)
	alpha := 0.25
	if !ordinary.NeedsStats() && ordinary.root.kind != allNode { // it has no words
		alpha = 0
	}
	found := m.gather("SEARCH", text.query, fmt.Sprint("NOCONTENT WITHSCORES LIMIT 0 ", window)).Texts()[1:]
	for i := 0; i < len(found); i += 2 {
		score, _ := parseNumber(found[i+1])
		add(found[i], 1+i/2, alpha*score)
	}
	nearest := fmt.Sprintf("(%s)=>[KNN %d @v $q]", filter.query, min(k, window))
	for i, key := range m.gather("SEARCH", nearest, "NOCONTENT LIMIT 0 99").Texts()[1:] {
		add(key, 1+i, 4/(1+squaredDistance(m.docs[key].vector, m.target)))
	}
	keys := slices.SortedFunc(maps.Keys(want), func(a, b string) int { return cmp.Or(cmp.Compare(want[b], want[a]), cmp.Compare(a, b)) })

	method := "RRF 2"
	if linear {
		method = "LINEAR 6 ALPHA 0.25 BETA 4"
	}
	h, err := ParseHybrid(m.shards[0].def, slices.Concat(
		argv("i SEARCH", text.query),
		argv(fmt.Sprintf("VSIM @v $q KNN 2 K %d FILTER 1", k), filter.query),
		argv(fmt.Sprintf("COMBINE %s WINDOW %d LOAD 3 @__key @__score @brand LIMIT 0 99 PARAMS 2 q", method, window), blobOf(m.target...))))
	require.NoError(m.t, err)
	a, err := h.Fuse(m.merge(h.Text.Request), m.merge(h.Vector.Request), Scope{})
	require.NoError(m.t, err)
	rows := readHybrid(m.t, 2, a)[3].Elems
	require.Len(m.t, rows, len(keys))
	for i, key := range keys {
		fields := rows[i].Texts()
		score, _ := parseNumber(fields[3])
		require.Equal(m.t, []string{"__key", key, "__score", fields[3], "brand", m.docs[key].tags[0]}, fields)
		require.InDelta(m.t, want[key], score, 1e-9)
	}
}

func TestFusedRowsCountTowardTheBudget(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2")
	for i := range 2000 {
		s.hset(fmt.Sprint(i), "t", "oak", "v", "ab")
	}
	h, err := ParseHybrid(s.def, argv("i SEARCH oak VSIM @v $q COMBINE RRF 2 WINDOW 2000 LIMIT 0 1 PARAMS 2 q ab"))
	require.NoError(t, err)
	text, err := s.answer(s.scope(), slices.Concat(argv("AGGREGATE"), h.Text.Args[1:]))
	require.NoError(t, err)
	_, err = h.Fuse(text, new(Answer), Scope{Reserve: func(int64) error { return errors.New("OOM") }})
	require.EqualError(t, err, "OOM")
}
