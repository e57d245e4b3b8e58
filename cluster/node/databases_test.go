package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeysOutsideDatabaseZeroCountInElections(t *testing.T) {
	t.Parallel()
	s := serve(t, "cluster-enabled", "yes", "cluster-databases", "4")
	c := s.dial()
	c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	require.Equal(t, "OK", c.do("SELECT", "3"))
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster is up")

	report := s.cluster().LocalReport()
	require.False(t, report.Empty)
	require.EqualValues(t, 1, report.Keys)

	require.Equal(t, "OK", c.do("FLUSHDB"))
	require.True(t, s.cluster().LocalReport().Empty)
}
