package workload

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

func TestRankingFindsHeavyKeysWithinItsErrorBound(t *testing.T) {
	for seed := range uint64(2) {
		rng := rand.New(rand.NewPCG(seed, 1))
		zipf := rand.NewZipf(rng, 1.01, 1, 1e6)
		r, exact, total := newRanking(), map[string]int64{}, int64(0)
		for i := range 60000 {
			key, weight := fmt.Sprint(i/20000, ":", zipf.Uint64()), 1+rng.Int64N(100) // the hot set changes twice
			r.add([]byte(key), weight)
			exact[key] += weight
			total += weight
		}
		require.Greater(t, len(exact), 5*rankingCapacity)
		require.LessOrEqual(t, len(r.index), rankingCapacity)
		found := map[string]int64{}
		for _, k := range r.top(rankingCapacity) {
			found[k.key] = k.weight
		}
		for key, weight := range exact {
			if missed := weight - found[key]; missed < 0 || missed > 2*total/rankingCapacity {
				t.Fatalf("seed %d: %s has weight %d, want about %d", seed, key, found[key], weight)
			}
		}
		top := r.top(3)
		require.ElementsMatch(t, []string{"0:0", "1:0", "2:0"}, []string{top[0].key, top[1].key, top[2].key})
	}
}

func TestRankingTruncatesLongKeys(t *testing.T) {
	r := newRanking()
	r.add(bytes.Repeat([]byte("k"), 1<<20), 1)
	require.Len(t, r.top(1)[0].key, maxKeyBytes)
}

func TestConcurrentLoopsShareOneSession(t *testing.T) {
	var r Recorder
	get := &command.Command{Keys: []command.KeySpec{command.At(1, command.RO)}}
	var loops sync.WaitGroup
	for range 4 {
		loops.Go(func() {
			r.hot.start(trackingOptions{cpu: true, count: 1, sample: 1})
			for range 500 {
				r.Record(&command.Ctx{Cmd: get, Argv: [][]byte{[]byte("GET"), []byte("k")}}, 3)
				r.hot.latest().write(resp.NewWriter(nil, 3), nil)
			}
		})
	}
	loops.Wait()
	require.True(t, r.hot.stop(r.hot.latest()))
	require.False(t, r.Active())
	require.Equal(t, []rankedKey{{key: "k", weight: 4 * 500 * 3}}, r.hot.latest().byCPU.top(1))
}
