//go:build memory

package memory_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestAdaptiveEvictionKeepsALargeHotKey(t *testing.T) {
	n, _ := serve(t, t.TempDir(), tenfoldInSoak(40), "--maxmemory-policy", "allkeys-adaptive", "--value-compression", "no")
	for batch := range tenfoldInSoak(100) {
		add := []string{"ZADD", "leaderboard"}
		for i := range 500 {
			add = append(add, proc.Words(i, 500*batch+i)...)
		}
		n.Must(add)
	}
	r, items := rand.New(rand.NewPCG(1, 2)), float64(tenfoldInSoak(400_000))
	for n.Number("evicted_keys") < tenfoldInSoak(100_000) {
		requests := slices.Repeat([][]string{{"ZSCORE", "leaderboard", "1"}}, 250)
		for range 500 {
			requests = append(requests, proc.Words("SET", int(items*math.Pow(r.Float64(), 5)), text(300), "NX", "GET"))
		}
		require.Equal(t, "1", proc.Text(n.Send(requests...)[0]), "the leaderboard was evicted")
	}
}
