package node

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

func TestHowOldAReplicasDataMayBe(t *testing.T) {
	for _, x := range []struct {
		factor, timeoutMs int64
		want              core.Mono
	}{{10, 15000, 160 * core.Second}, {2, 3000, 16 * core.Second}, {0, 15000, 0}} {
		v := &Values{ClusterReplicaValidityFactor: x.factor, ClusterNodeTimeout: x.timeoutMs, ReplPingReplicaPeriod: 10}
		require.Equal(t, x.want, coreConfig(v, 0).MaxDataAge, x)
	}
	huge := &Values{ClusterReplicaValidityFactor: math.MaxInt32, ClusterNodeTimeout: math.MaxInt64, ReplPingReplicaPeriod: math.MaxInt32}
	require.Positive(t, coreConfig(huge, 0).MaxDataAge)
}
