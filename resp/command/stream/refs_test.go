package stream_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

// After a snapshot or COPY, the first change of a group replaces it and frees the pages of the old version.
func TestTrimRemovesAllReferencesOfAClonedStream(t *testing.T) {
	const entries = 2000
	for _, kept := range []int{0, 700} {
		c := commandtest.New(t, setup(commandtest.Settings{})...).Client(0)
		for i := range entries {
			c.Do("XADD", "s", fmt.Sprint(i+1, "-1"), "field", "value")
		}
		groups := []string{"first", "second"}
		for _, group := range groups {
			c.Do("XGROUP", "CREATE", "s", group, "0")
			c.Do("XREADGROUP", "GROUP", group, "consumer", "STREAMS", "s", ">")
		}
		c.Do("COPY", "s", "copy")

		require.EqualValues(t, entries-kept, c.Do("XTRIM", "s", "MAXLEN", fmt.Sprint(kept), "DELREF").Reply.Int)
		for _, group := range groups {
			require.EqualValues(t, kept, c.Do("XPENDING", "s", group).Reply.Elems[0].Int, group)
			require.EqualValues(t, entries, c.Do("XPENDING", "copy", group).Reply.Elems[0].Int, group)
		}
	}
}
