//go:build integration

package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestBusPasswordAcrossAnUpgrade(t *testing.T) {
	directives := []string{"cluster-enabled", "yes", "requirepass", "pw"}
	dir, port := t.TempDir(), proc.FreePort(t)
	old := proc.Prepare(t, proc.Release(t), "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir,
		"--cluster-enabled", "yes", "--requirepass", "pw")
	old.Serve(patience, func() bool { return strings.Contains(old.Out.String(), "Ready to accept connections tcp") })
	s := serve(t, directives...)
	c, oldClient := s.dial(), dialTo(t, "tcp", "127.0.0.1:"+strconv.Itoa(port))
	c.do("AUTH", "pw")
	oldClient.do("AUTH", "pw")
	require.Equal(t, "OK", c.do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(port)))
	eventually(t, func() bool {
		return c.info("cluster_bus_keyless_members") == "1" && strings.Count(oldClient.do("CLUSTER", "NODES"), " connected") == 2
	}, "the releases connect")

	oldClient.send("SHUTDOWN", "NOSAVE")
	require.Zero(t, old.Code(patience))
	upgraded := build(t, dir, port, directives...)
	require.NoError(t, upgraded.Start())
	eventually(t, func() bool { return c.info("cluster_bus_keyless_members") == "0" && upgraded.mode.BusConnections() > 0 }, "the member authenticates")
}
