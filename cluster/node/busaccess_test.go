package node

import (
	"crypto/sha256"
	"fmt"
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
	for _, rules := range []string{
		"ops on >ops ~* &* +@all", "meet on >meet ~app:* +cluster", "app on >app ~* +@all -@admin", "left off >left ~* &* +@all", "default >main",
		fmt.Sprintf("hashed on #%x ~* &* +@all", sha256.Sum256([]byte("hashed"))),
	} {
		require.Equal(t, "OK", admin.do(strings.Fields("ACL SETUSER "+rules)...))
	}
	require.Equal(t, "OK", admin.do("CONFIG", "SET", "masterauth", "replication"))
	for _, password := range []string{"main", "ops", "hashed", "replication"} {
		require.Equal(t, "[ok ok]", probe(password), password)
	}
	for _, password := range []string{"", "wrong", "meet", "app", "left"} {
		require.Contains(t, probe(password), "no password in common", password)
	}
	require.Equal(t, "OK", admin.do("ACL", "SETUSER", "default", "nopass", "resetkeys"))
	require.Contains(t, probe(""), "no password in common", "anonymous clients may not read keys")

	require.Equal(t, "OK", admin.do("CONFIG", "SET", "masterauth", ""))
	require.Equal(t, "2", admin.do("ACL", "DELUSER", "ops", "hashed"))
	require.Equal(t, "OK", admin.do("ACL", "SETUSER", "default", "-@admin"))
	for _, password := range []string{"", "meet"} {
		require.Contains(t, probe(password), "no password in common", "only a restricted user may add nodes")
	}
}

func TestOnlyAnEmptyNodeTrustsAHash(t *testing.T) {
	holder, c := serve(t, "cluster-enabled", "yes"), serve(t, "cluster-enabled", "yes", "requirepass", "main").dial()
	require.Equal(t, "OK", holder.dial().do("ACL", "SETUSER", "default", fmt.Sprintf("#%x", sha256.Sum256([]byte("main")))))
	require.Equal(t, "OK", c.do("AUTH", "main"))
	awaitProbe := func(want string) {
		eventually(t, func() bool {
			return strings.Contains(c.do("CLUSTER", "PROBE", "127.0.0.1", strconv.Itoa(holder.port)), want)
		}, "a probe that says %s", want)
	}
	awaitProbe("[ok ok]")
	require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
	awaitProbe("hash is not enough")
}

func TestNodeWithOnlyHashesWarns(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "users.acl", fmt.Sprintf("user default on #%x ~* &* +@all\n", sha256.Sum256([]byte("main"))))
	c := serve(t, "cluster-enabled", "yes", "aclfile", filepath.Join(dir, "users.acl")).dial()
	require.Equal(t, "OK", c.do("AUTH", "main"))
	warns := func() bool { return strings.Contains(c.do("INFO", "health"), "bus-password-missing") }
	eventually(t, warns, "the warning")
	write(t, dir, "users.acl", "user default on >main ~* &* +@all\n")
	for _, subcommand := range []string{"LOAD", "SAVE", "LOAD"} {
		require.Equal(t, "OK", c.do("ACL", subcommand))
	}
	eventually(t, func() bool { return !warns() }, "the node keeps a password that it has seen")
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
