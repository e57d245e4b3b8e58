package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// A strict replica's files must hold what it has acknowledged as soon as possible, in case all processes are killed.
func TestOnlyAnAsyncReplicaDefersItsAOF(t *testing.T) {
	for _, strict := range []bool{false, true} {
		n := &node{}
		n.strict = strict
		require.Equal(t, !strict, n.aofSettingsOf(&config.Values{}).DeferRelayed)
	}
}
