package node

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestBusAcceptsThePasswordsOfAdministrators(t *testing.T) {
	member, newcomer := serve(t, "cluster-enabled", "yes"), serve(t, "cluster-enabled", "yes")
	admin, c := member.dial(), newcomer.dial()
	probe := func(password string) (reply string) {
		require.Equal(t, "OK", c.do("CONFIG", "SET", "requirepass", password))
		eventually(t, func() bool {
			reply = c.do("CLUSTER", "PROBE", "127.0.0.1", strconv.Itoa(member.port))
			return !strings.Contains(reply, "no answer within") && !strings.Contains(reply, "i/o timeout")
		}, "a probe that does not time out")
		return reply
	}
	require.Equal(t, "[ok ok]", probe(""))
	for _, rules := range []string{"ops on >ops +cluster", "app on >app ~* +@all -@admin", "left off >left +@all", "default >main"} {
		require.Equal(t, "OK", admin.do(strings.Fields("ACL SETUSER "+rules)...))
	}
	require.Equal(t, "OK", admin.do("CONFIG", "SET", "masterauth", "replication"))
	for _, password := range []string{"main", "ops", "replication"} {
		require.Equal(t, "[ok ok]", probe(password), password)
	}
	for _, password := range []string{"", "wrong", "app", "left"} {
		require.Contains(t, probe(password), "no password in common", password)
	}
	require.Equal(t, "OK", admin.do("ACL", "SETUSER", "default", "nopass", "-@admin"))
	require.Contains(t, probe(""), "no password in common", "anonymous clients may not add nodes")
}

func TestBusIsClosedIfClientsNeedCertificates(t *testing.T) {
	files := tlstest.New(t).Files(t.TempDir(), "node")
	for directive, want := range map[[2]string]string{
		{"tls-auth-clients", "yes"}:  "no password in common",
		{"tls-auth-clients", "no"}:   "[ok",
		{"cluster-bus-auth", "none"}: "[ok",
	} {
		port, busPort := strconv.Itoa(proc.FreePort(t)), strconv.Itoa(proc.FreePort(t))
		serve(t, "cluster-enabled", "yes", "port", "0", "tls-port", port, "cluster-port", busPort,
			"tls-cert-file", files.Cert, "tls-key-file", files.Key, "tls-ca-cert-file", files.CA, directive[0], directive[1])
		c := serve(t, "cluster-enabled", "yes", directive[0], directive[1]).dial()
		eventually(t, func() bool { return strings.Contains(c.do("CLUSTER", "PROBE", "127.0.0.1", port, busPort), want) }, "%v: %s", directive, want)
	}
}

func TestChangingPasswordsKeepsMembersConnected(t *testing.T) {
	nodes := form(t, 1)
	for _, n := range nodes {
		path := filepath.Join(n.dir, "nodes.conf.keys")
		eventually(t, func() bool {
			keys, err := os.ReadFile(path)
			return err == nil && strings.Count(string(keys), "\n") == len(nodes)
		}, "the keys are saved")
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode().Perm())
	}
	for _, password := range []string{"first", "second", ""} {
		for i := range nodes {
			nodes[i] = nodes[i].again("cluster-enabled", "yes", "requirepass", password, "masterauth", password)
			eventually(t, func() bool { return nodes[i].mode.BusConnections() > 0 }, "node %d rejoins with password %q", i, password)
		}
	}
}
