package ft

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func newCatalogue(t *testing.T, docs int) *shard {
	s := newShard(t, "i SCHEMA t TEXT n NUMERIC")
	s.openDocs = docs / 7
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(docs * 11 / 10) {
		s.hset(fmt.Sprint("k", i%docs), "t", fmt.Sprint("oak w", i%3, " x", i%400), "n", fmt.Sprint(i%17), "name", fmt.Sprint("name", i%29))
		s.Maintain()
	}
	return s
}

func TestLimitBoundsTheLoadedDocuments(t *testing.T) {
	s := newCatalogue(t, 2000)
	for _, steps := range []string{
		"LOAD 1 @name APPLY upper(@name) AS u", "LOAD 1 @name APPLY upper(@name) AS u SORTBY 1 @n", "SORTBY 1 @n LOAD 1 @name APPLY upper(@name) AS u",
	} {
		sc, loads := s.scope(), 0
		load := sc.Load
		sc.Load = func(key []byte, read func(Source)) { loads++; load(key, read) }
		a, err := s.answer(sc, argv("AGGREGATE * "+steps+" LIMIT 5 10"))
		require.NoError(t, err)
		assert.Equal(t, 15, loads, steps)
		assert.Equal(t, s.ask(t, "AGGREGATE * "+steps+" FILTER 1 LIMIT 5 10"), render(readReply(t, 2, a.Write)), steps)
	}
}

// For each window, the test splits the slots into three new ranges. One shard applies the window, one ignores it as release 0.4.0
// does, and the source and the target of a migration both answer for the third range.
func TestStreamDeliversTheWholeAnswerWhileSlotsMove(t *testing.T) {
	s, random := newCatalogue(t, 300), rand.New(rand.NewPCG(3, 4))
	for _, command := range []string{
		"* LOAD *", "x7 LOAD 1 @__key", "w1 ADDSCORES LOAD 1 @__key", "none", "* LOAD 2 @__key @name FILTER @n>11", "* LOAD 1 @__key LIMIT 70 90",
		"* LOAD 1 @__key SORTBY 2 @n DESC", "* LOAD 2 @__key @name SORTBY 2 @name @n MAX 99", "* LOAD 1 @__key APPLY @n%5 AS m SORTBY 1 @m",
		"w1|x5 ADDSCORES LOAD 1 @__key SORTBY 2 @__score DESC", "* LOAD 1 @__key SORTBY 1 @n LIMIT 9 200 APPLY @n+1 AS m LIMIT 30 50", "* LIMIT 0 0",
		"* LOAD 1 @__key SORTBY 1 @n MAX 900 APPLY @n+1 AS m SORTBY 1 @n", "* LOAD 1 @__key FILTER @n>3 SORTBY 1 @n LIMIT 20 900",
	} {
		args := argv("AGGREGATE " + command + " WITHCURSOR")
		r, err := s.parse(args)
		require.NoError(t, err)
		require.True(t, r.Streams(), command)
		stats, err := s.Stats(r, s.scope())
		require.NoError(t, err)
		unsorted, err := s.parse(r.UnsortedArgs(args))
		require.NoError(t, err)
		require.False(t, unsorted.Sorted(), command)
		require.Len(t, unsorted.columns, len(r.columns), command)
		stream := NewStream(r)
		for !stream.Done() {
			w := stream.Next(1+random.IntN(20), 25)
			if stream.Sweeping() {
				r = unsorted
			}
			within, err := r.Within(w)
			require.NoError(t, err)
			cuts := []int{0, 1 + random.IntN(10000), 11000 + random.IntN(3000), slot.Count}
			var parts []*Result
			for i, request := range []*Request{within, r, within, r} {
				sc, at := s.scope(), min(i, 2)
				sc.Slots, sc.Single = new(slot.SetOf(slot.Range{First: slot.Slot(cuts[at]), Last: slot.Slot(cuts[at+1] - 1)})), at == 2
				result, err := s.Run(request, sc, stats)
				require.NoError(t, err)
				require.True(t, i > 0 || len(result.rows) <= w.Rows)
				result, err = r.DecodeResult(result.Encode())
				require.NoError(t, err)
				parts = append(parts, result)
			}
			require.NoError(t, stream.Add(r, w, parts, Scope{}))
		}
		want, err := s.answer(s.scope(), args)
		require.NoError(t, err)
		assert.Equal(t, render(readReply(t, 2, want.Write)), render(readReply(t, 2, stream.Write)), command)
		assert.Zero(t, stream.Bytes())
	}
}

func TestStreamRejectsAnInvalidWindow(t *testing.T) {
	r, err := newCatalogue(t, 7).parse(argv("AGGREGATE * SORTBY 1 @n WITHCURSOR"))
	require.NoError(t, err)
	position := appendValues(appendBytes(nil, []byte("k")), nil) // lacks the column
	for _, w := range []Window{{}, {Rows: MaxResults + 1}, {1, position}, {1, slices.Repeat([]byte{0xff}, 9)}} {
		_, err := r.Within(w)
		assert.Equal(t, errEncoding, err)
	}
}
