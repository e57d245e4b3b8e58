package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A strict replica's files must hold what it has acknowledged as soon as possible, in case all processes are killed.
func TestOnlyAnAsyncReplicaDefersItsAOF(t *testing.T) {
	for _, strict := range []bool{false, true} {
		n := &Node{}
		n.strict = strict
		require.Equal(t, !strict, n.aofSettingsOf(&Values{}).DeferRelayed)
	}
}
