package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFullSyncWithOnlyTransactionsDropsUnconfirmedKeys(t *testing.T) {
	s := serve(t, "cluster-enabled", "yes")
	require.NoError(t, s.migration.load([]byte(`{"writer":"","add":["a2V5"]}`)))
	require.EqualValues(t, 1, s.cluster().Ledger.Len())

	require.NoError(t, s.migration.replace([]byte(`{"units":{"decisions":[{"id":"0000000000000000-1","home":1,"others":[2]}]}}`)))
	require.Zero(t, s.cluster().Ledger.Len())
	require.Equal(t, "1", s.dial().info("cross_shard_decisions"))
}
