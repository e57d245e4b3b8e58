package workload

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRankingFindsHeavyKeysWithinItsErrorBound(t *testing.T) {
	for seed := range uint64(3) {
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
			require.LessOrEqual(t, found[key], weight)
			require.LessOrEqual(t, weight-found[key], 2*total/rankingCapacity)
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
