package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyALargeUnitThatTimedOutGetsMoreTime(t *testing.T) {
	for _, c := range []struct{ extension, elapsed, want time.Duration }{{0, 5, 0}, {1, 1, 1}, {1, 3, 6}, {6, 8, 10}} {
		next := Timeouts{Hold: 2, Finish: 10, Extension: c.extension}.Next(Result{Status: Retry, Elapsed: c.elapsed})
		require.Equal(t, c.want, next.Extension, c)
	}
}
