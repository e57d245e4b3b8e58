package zset_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

// As in Redis, a score of -0 keeps its sign only if it is copied after the member that ends the listpack encoding.
func TestRangeStoreKeepsNegativeZeroInCopyOrder(t *testing.T) {
	long := strings.Repeat("x", 65)
	for _, tc := range []struct {
		longScore string
		reverse   bool
		want      string
	}{{"1", true, "-0"}, {"-1", true, "0"}, {"1", false, "0"}, {"-1", false, "-0"}} {
		c := commandtest.New(t, setup(commandtest.Settings{})...).Client(0)
		c.Do("ZADD", "src", tc.longScore, long, "-0", "zero")
		words := []string{"ZRANGESTORE", "dst", "src", "0", "-1"}
		if tc.reverse {
			words = append(words, "REV")
		}
		c.Do(words...)
		require.Equal(t, tc.want, string(c.Do("ZSCORE", "dst", "zero").Reply.Str), "%+v", tc)
		require.EqualValues(t, 2, c.Do("ZCARD", "dst").Reply.Int)
	}
}
