//go:build integration

package deploy

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// oneShardValues returns the chart values with which the guide installs one shard.
func oneShardValues(t *testing.T) string {
	page, err := os.ReadFile("../../docs/guide/deployment.md")
	require.NoError(t, err)
	match := regexp.MustCompile(`helm install .* --set (\S+)`).FindSubmatch(page)
	require.NotNil(t, match)
	return string(match[1])
}

func TestChartRendersOneShard(t *testing.T) {
	objects := render(t, "--set", oneShardValues(t))
	require.Contains(t, objects, "Service/db-sextant-endpoint")
	out, err := offlineHelm(t, "template", "db", chart, "--set", oneShardValues(t))
	require.NoError(t, err)
	require.Contains(t, out, "\n  replicas: 3\n")
}

func testOneShard(t *testing.T, s *standIn) {
	r := &release{standIn: s, name: "sextant-one", shards: 1, replicas: 2}
	r.install(t, oneShardValues(t))
	r.data.fill(t, 1000)
	r.scenario(t, "endpoint", r.useEndpoint)
	r.scenario(t, "pod deletion", func(t *testing.T) {
		primary, _ := r.shard(t)
		r.api.must(t, "kubectl", "delete", "pod", primary.Metadata.Name)
		r.awaitHealthy(t)
		r.useEndpoint(t)
	})
	r.scenario(t, "reader", func(t *testing.T) {
		r.data.writeDuring(t, func() { r.upgrade(t, "reader.enabled=true") })
		r.useReader(t)
	})
	r.scenario(t, "scale to three shards", func(t *testing.T) {
		r.scale(t, 3)
		r.useReader(t)
	})
}

func (r *release) useReader(t *testing.T) {
	addr := r.serviceAddr(t, r.name+"-reader")
	for _, key := range r.data.acked[:20] {
		require.Equal(t, valueOf(key), r.do(addr, "GET", key))
	}
	require.Contains(t, r.do(addr, "SET", "key", "value"), "READONLY")
}
