package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A large reply refers to the stored value until the end of the round, so later commands of the round must not change it.
func TestLargeReplyKeepsTheValueThatWasRead(t *testing.T) {
	c := serve(t).dial()
	const size = 100_000
	for _, change := range [][]string{
		{"SETRANGE", "k", "5", "changed"}, {"SETBIT", "k", "8", "1"}, {"APPEND", "k", "more"}, {"DEL", "k"},
		{"RENAME", "k", "other"}, {"MOVE", "k", "1"}, {"FLUSHALL", "SYNC"}, {"FLUSHALL", "ASYNC"}, {"BITOP", "NOT", "k", "k"},
	} {
		value := strings.Repeat("v", size)
		require.Equal(t, "OK", c.do("SET", "k", value))
		round := [][]string{
			{"GET", "k"}, change, {"SETRANGE", "other", strconv.Itoa(size - 1), "x"}, {"SETRANGE", "new", strconv.Itoa(size - 1), "x"},
			{"FLUSHALL"},
		}
		var pipeline string
		for _, words := range round {
			pipeline += request(words...)
		}
		_, err := c.Write([]byte(pipeline))
		require.NoError(t, err)
		require.True(t, c.read() == value, "%v", change)
		for range round[1:] {
			require.NotContains(t, c.read(), "ERR")
		}
	}
}
