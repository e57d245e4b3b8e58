package list_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestBatchMoveAgainstModelAndReplica(t *testing.T) {
	open := func() *commandtest.Client {
		return commandtest.New(t, setup(commandtest.Settings{"list-max-listpack-size": "4"})...).Client(0)
	}
	primary, replica, r := open(), open(), rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	do := func(args ...string) []string {
		result := primary.Do(args...)
		for _, e := range result.Effects {
			if e.Argv[0] != "MULTI" && e.Argv[0] != "EXEC" {
				require.NoError(t, replica.Do(e.Argv...).Reply.Err())
			}
		}
		return result.Reply.Texts()
	}
	model := map[string][]string{"a": {"1", "2", "x", "y", "5", "6", "z"}}
	do(append([]string{"RPUSH", "a"}, model["a"]...)...)
	for range 500 {
		src, dst, from, to := pick("a", "b"), pick("a", "b"), pick("LEFT", "RIGHT"), pick("LEFT", "RIGHT")
		count, order := 1+r.IntN(7), pick("OBO", "BULK")
		n, takeAt, putAt := min(count, len(model[src])), 0, 0
		if from == "RIGHT" {
			takeAt = len(model[src]) - n
		}
		moved := slices.Clone(model[src][takeAt : takeAt+n])
		if order == "OBO" && from == to {
			slices.Reverse(moved)
		}
		model[src] = slices.Delete(model[src], takeAt, takeAt+n)
		if to == "RIGHT" {
			putAt = len(model[dst])
		}
		model[dst] = slices.Insert(model[dst], putAt, moved...)

		do("EXPIRE", src, "100")
		require.True(t, slices.Equal(moved, do("LMOVEM", src, dst, from, to, "COUNT", strconv.Itoa(count), order)))
		for key, want := range model {
			for _, c := range []*commandtest.Client{primary, replica} {
				require.True(t, slices.Equal(want, c.Do("LRANGE", key, "0", "-1").Reply.Texts()))
				require.NotEqualValues(t, -1, c.Do("TTL", src).Reply.Int)
			}
		}
	}
}
