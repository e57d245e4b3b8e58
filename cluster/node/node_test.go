package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Redis' manual: 0 is the least latency, 100 to evict until there is enough.
func TestEvictionTenacity(t *testing.T) {
	require.Zero(t, evictFor(0))
	require.Equal(t, 500*time.Microsecond, evictFor(10))
	require.Greater(t, evictFor(99), time.Minute)
	require.Greater(t, evictFor(100), time.Hour)
	for i := range int64(100) {
		require.Less(t, evictFor(i), evictFor(i+1))
	}
}
