package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestPeersLearnANewPort(t *testing.T) {
	t.Parallel()
	all := form(t, 1)
	primary, replica := all[0].dial(), all[1].dial()
	linked := func() bool { return replica.info("master_link_status") == "up" }
	eventually(t, linked, "replication")
	fullSyncs := primary.info("sync_full")

	replicaPort := strconv.Itoa(proc.FreePort(t))
	require.Equal(t, "OK", replica.do("CONFIG", "SET", "port", replicaPort))
	eventually(t, func() bool { return strings.Contains(primary.info("slave0"), "port="+replicaPort+",") }, "the replica's port in INFO")

	primaryPort := strconv.Itoa(proc.FreePort(t))
	require.Equal(t, "OK", primary.do("CONFIG", "SET", "port", primaryPort))
	eventually(t, func() bool { return replica.do("GET", "k") == "-MOVED 7629 127.0.0.1:"+primaryPort }, "redirection")
	eventually(t, func() bool { return replica.info("master_port") == primaryPort && linked() }, "the link to the new port")
	require.Equal(t, fullSyncs, primary.info("sync_full"))
}

func TestBusPortSurvivesANewClientPort(t *testing.T) {
	t.Parallel()
	s, port := serve(t, "cluster-enabled", "yes"), proc.FreePort(t)
	c := s.dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "port", strconv.Itoa(port)))
	require.Contains(t, c.do("CLUSTER", "NODES"), fmt.Sprintf(":%d@%d", port, s.port+10000))
}

func TestFailedConfigSetKeepsTheDefaultUsersPassword(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := serve(t, "dir", dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "appendonlydir"), nil, 0o600)) // the AOF cannot create its directory
	c := s.dial()
	require.Equal(t, "OK", c.do("ACL", "SETUSER", "default", ">secret"))
	require.Contains(t, c.do("CONFIG", "SET", "requirepass", "other", "appendonly", "yes"), "Unable to turn on AOF")

	stranger := s.dial()
	require.Contains(t, stranger.do("PING"), "NOAUTH")
	require.Equal(t, "OK", stranger.do("AUTH", "secret"))
}
