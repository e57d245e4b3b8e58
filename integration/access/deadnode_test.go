//go:build integration

package access

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The change completes once the node is suspected, which takes a node timeout.
func TestADeadNodeDoesNotRefuseASharedChange(t *testing.T) {
	t.Parallel()
	s := startShards(t)
	s.Nodes[0].Must("CONFIG", "SET", "cluster-endpoint-retry-timeout", 1) // it expires before the node is suspected
	s.Kill(s.Nodes[2])
	require.Equal(t, "OK", anonymous(s.Nodes[0], "FT.ALIASADD alias docs"))
}
