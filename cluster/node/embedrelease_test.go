//go:build integration

package node

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestEmbeddedClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.2.0", func(t *testing.T, version string) {
		ctx, dir := t.Context(), t.TempDir()
		host := proc.Prepare(t, proc.BuildWithRelease(t, version, "testdata/embedhost/main.go"), dir)
		host.Serve(3*patience, func() bool { return strings.HasSuffix(host.Out.String(), "\n") })
		addrs := strings.Fields(host.Out.String())
		connect := func(addrs []string) *redis.ClusterClient {
			c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		before := connect(addrs)
		for i := range 100 {
			require.NoError(t, before.Set(ctx, strconv.Itoa(i), i, 0).Err())
		}
		host.Signal(syscall.SIGTERM)
		require.Zero(t, host.Code(3*patience), host.Out.String())

		_, err := StartCluster(ctx, ClusterOptions{Options: Options{Dir: dir}, Shards: 4})
		require.ErrorContains(t, err, "3 shards of 2 nodes")
		cluster, err := StartCluster(ctx, ClusterOptions{Options: Options{Dir: dir}})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		// A node keeps its port only if no other process has taken it meanwhile.
		require.True(t, slices.ContainsFunc(cluster.Addrs(), func(addr string) bool { return slices.Contains(addrs, addr) }))
		after := connect(cluster.Addrs())
		for i := range 100 {
			require.Equal(t, strconv.Itoa(i), after.Get(ctx, strconv.Itoa(i)).Val())
		}
	})
}
