package clustermode

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

func TestHowOldAReplicasDataMayBe(t *testing.T) {
	for _, x := range []struct {
		factor, timeoutMs int64
		want              core.Mono
	}{{10, 15000, 160 * core.Second}, {2, 3000, 16 * core.Second}, {0, 15000, 0}} {
		v := &config.Values{ClusterReplicaValidityFactor: x.factor, ClusterNodeTimeout: x.timeoutMs, ReplPingReplicaPeriod: 10}
		require.Equal(t, x.want, coreConfig(v, 0).MaxDataAge, x)
	}
	huge := &config.Values{ClusterReplicaValidityFactor: math.MaxInt32, ClusterNodeTimeout: math.MaxInt64, ReplPingReplicaPeriod: math.MaxInt32}
	require.Positive(t, coreConfig(huge, 0).MaxDataAge)
}

// A node timeout of few milliseconds, with which nodes would fail and come back for ever, is taken for
// a longer one.
func TestNodeTimeoutBounds(t *testing.T) {
	for set, want := range map[int64]time.Duration{0: 300 * time.Millisecond, 1: 300 * time.Millisecond, 299: 300 * time.Millisecond,
		301: 301 * time.Millisecond, 15000: 15 * time.Second, math.MaxInt64: maxNodeTimeout} {
		v := &config.Values{ClusterNodeTimeout: set}
		require.Equal(t, want, NodeTimeout(v), set)
		require.Equal(t, core.Mono(want), coreConfig(v, 0).NodeTimeout, set)
	}
}

func TestOnlyASingleBindAddressIsAnnounced(t *testing.T) {
	for bind, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "127.0.0.1 10.0.0.1 -::1": "10.0.0.1", "2001:DB8::1": "2001:db8::1", "127.0.0.2": "127.0.0.2",
		"": "", "127.0.0.1": "", "* -::*": "", "0.0.0.0": "", "::": "", "10.0.0.1 10.0.1.1": "", "10.0.0.1 ::": "", "-10.0.0.1": "", "db.example": "", "fe80::1%eth0": "",
	} {
		require.Equal(t, want, boundIP(strings.Fields(bind)), bind)
	}
}
