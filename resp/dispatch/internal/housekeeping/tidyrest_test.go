package housekeeping

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompactionRestsOnlyWhileNothingChanges(t *testing.T) {
	var r compactionRest
	runs := func(used, arena int64) bool {
		r.tick(used, arena)
		return r.ticks == 0
	}
	for tick := 1; tick <= 2*restTicks; tick++ {
		require.Equal(t, tick%restTicks == 0, runs(0, 0))
	}
	require.True(t, runs(restBytes, 0), "data was added")
	require.True(t, runs(0, 0), "data was deleted")
	require.True(t, runs(0, restBytes), "the same data takes more memory")
	r.worked = true
	require.True(t, runs(0, restBytes))
	require.False(t, runs(0, restBytes))
}
