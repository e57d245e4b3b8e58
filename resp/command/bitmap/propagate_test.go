package bitmap_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestLaterOperationsReplayWithoutThem(t *testing.T) {
	source := rand.NewChaCha8([32]byte{1})
	r := rand.New(source)
	primary := commandtest.New(t, setup(commandtest.Settings{})...).Client(0)
	replica := commandtest.New(t, setup(commandtest.Settings{})...).Client(0)
	keys, recomputed := []string{"a", "b", "c", "d", "e", "missing"}, 0
	for range 200 {
		for _, key := range keys[:5] {
			b := make([]byte, r.IntN(3<<r.IntN(13)))
			_, _ = source.Read(b)
			primary.Do("SET", key, string(b))
			replica.Do("SET", key, string(b))
		}
		call := []string{"BITOP", []string{"DIFF", "DIFF1", "ANDOR", "ONE"}[r.IntN(4)], "a"}
		for range 1 + r.IntN(4) {
			call = append(call, keys[r.IntN(len(keys))])
		}
		for _, effect := range primary.Do(call...).Effects {
			if effect.Argv[0] == "BITOP" {
				require.Contains(t, []string{"AND", "OR", "XOR"}, effect.Argv[1])
				recomputed++
			}
			replica.Do(effect.Argv...)
		}
		for _, key := range keys {
			require.Equal(t, primary.Do("GET", key).Reply, replica.Do("GET", key).Reply, "%s after %v", key, call)
		}
	}
	require.Greater(t, recomputed, 50)
}
