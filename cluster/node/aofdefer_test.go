package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// A strict replica's files must hold what it has acknowledged as soon as possible, in case all processes are killed.
func TestOnlyAnAsyncReplicaDefersItsAOF(t *testing.T) {
	for mode, defers := range map[config.Consistency]bool{config.ConsistencyAsync: true, config.ConsistencyStrict: false} {
		require.Equal(t, defers, new(node).aofSettingsOf(&config.Values{ClusterConsistency: mode}).DeferRelayed)
	}
}
