//go:build integration

package access

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// startProxiedShard starts one shard whose primary runs ownerProgram. entry is a replica of this build with the given directives.
func startProxiedShard(t *testing.T, ownerProgram string, directives ...string) (owner, entry *proc.Node) {
	c := proc.NewCluster(t, "--enable-debug-command", "local", "--slowlog-log-slower-than", "0", "--slowlog-max-len", "10000")
	c.Program = ownerProgram
	nodes := c.StartNodes(3)
	owner, entry = nodes[0], nodes[1]
	c.Create(2)
	c.AwaitReady()
	entry.Program, entry.Directives = proc.Binary(), directives
	entry.Restart()
	c.AwaitReady()
	require.Equal(t, "master", owner.Info("role"))
	return owner, entry
}

// sendProxied sends a command from the IP address peer, behind a header that names source.
func sendProxied(t *testing.T, peer, port, source, command string) string {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(peer)}}
	nc, err := dialer.Dial("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(proc.Patience))
	_, err = fmt.Fprintf(nc, "PROXY TCP6 %s ::1 4660 6380\r\n%s\r\n", source, command)
	require.NoError(t, err)
	reply, err := client.New(nc, client.Options{}).Receive()
	require.NoError(t, err)
	return proc.Text(reply)
}

func TestProxyHeaderGainsNoPrivilege(t *testing.T) {
	t.Parallel()
	release := proc.PreviousRelease(t) // the build may need the network
	if !proc.Isolated(t) {
		return
	}
	for name, program := range map[string]string{"current": proc.Binary(), "previous": release} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := strconv.Itoa(proc.FreePort(t))
			owner, entry := startProxiedShard(t, program, "--cluster-endpoint-port", port,
				"--cluster-endpoint-trusted-proxies", "127.0.0.1 "+proc.IsolatedAddress)
			requireOnlyLocal := func(command, refusal string) {
				require.Equal(t, "OK", sendProxied(t, "127.0.0.1", port, "::1", command))
				require.Contains(t, sendProxied(t, "127.0.0.1", port, "2001:db8::7", command), refusal)
				for _, source := range []string{"::1", "::ffff:127.0.0.1", "::1:2"} {
					require.Contains(t, sendProxied(t, proc.IsolatedAddress, port, source, command), refusal, source)
				}
			}
			requireOnlyLocal("SET k v", "-DENIED")
			entry.Must("CONFIG", "SET", "protected-mode", "no")
			requireOnlyLocal("DEBUG SLEEP 0", "DEBUG command not allowed")

			require.Contains(t, sendProxied(t, "127.0.0.2", port, "::1", "SET k v"), "-ERR Protocol error")
			require.Equal(t, "OK", sendProxied(t, proc.IsolatedAddress, port, "::ffff:192.0.2.7", "SET k v"))
			require.Contains(t, owner.Must("SLOWLOG", "GET", -1), "192.0.2.7:4660")
		})
	}
}

func TestClientAddressBehindHAProxy(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("haproxy is not installed")
	}
	authority, dir := tlstest.New(t), t.TempDir()
	directives := append(tlsFiles(t, authority), "--tls-auth-clients", "no", "--cluster-endpoint-trusted-proxies", "127.0.0.1")
	ports := map[string]int{}
	for _, name := range []string{"port", "tls-port", "reader-port", "reader-tls-port"} {
		ports[name] = proc.FreePort(t)
		directives = append(directives, "--cluster-endpoint-"+name, strconv.Itoa(ports[name]))
	}
	owner, entry := startProxiedShard(t, proc.Binary(), directives...)
	entry.Must("ACL", "SETUSER", "nobody", "on", ">secret")

	backends := []struct {
		port, options string
		clientTLS     bool
		front         string
	}{
		{port: "port", options: "send-proxy"},
		{port: "port", options: "send-proxy-v2 proxy-v2-options crc32c"},
		{port: "reader-port", options: "send-proxy-v2"},
		{port: "tls-port", options: "send-proxy", clientTLS: true},
		{port: "tls-port", options: "send-proxy-v2", clientTLS: true},
		{port: "tls-port", options: "send-proxy-v2 check-ssl verify none", clientTLS: true},
		{port: "tls-port", options: "send-proxy-v2 ssl verify none"},
		{port: "reader-tls-port", options: "send-proxy ssl verify none"},
	}
	config := "defaults\n mode tcp\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n timeout check 1m\n"
	for i := range backends {
		b := &backends[i]
		b.front = "127.0.0.1:" + strconv.Itoa(proc.FreePort(t))
		config += fmt.Sprintf("listen l%d\n bind %s\n server n 127.0.0.1:%d %s check inter 100ms fall 1000\n", i, b.front, ports[b.port], b.options)
		config += " force-persist if TRUE\n use-server n if TRUE\n" // a first check that takes over 100 ms marks the server as down
	}
	file := filepath.Join(dir, "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	proc.Prepare(t, "haproxy", "-db", "-f", file).Serve(proc.Patience, func() bool { return proc.Listens(backends[len(backends)-1].front) })

	for _, b := range backends {
		var options client.Options
		if b.clientTLS {
			options.TLS = authority.Config("node")
		}
		c, err := client.Dial(t.Context(), b.front, options)
		require.NoError(t, err, "%+v", b)
		defer c.Close()
		do := func(line string) string {
			reply, _ := c.Do(strings.Fields(line)...)
			return proc.Text(reply)
		}
		addr := c.LocalAddr().String()
		require.Contains(t, do("CLIENT INFO"), fmt.Sprintf(" addr=%s laddr=127.0.0.1:%d ", addr, ports[b.port]), "%+v", b)
		if !strings.HasPrefix(b.port, "reader") {
			require.Equal(t, "OK", do("SET k v"))
			require.Contains(t, owner.Must("SLOWLOG", "GET", -1), addr)
		}
		require.Equal(t, "OK", do("AUTH nobody secret"))
		require.Contains(t, do("GET k"), "NOPERM")
		require.Contains(t, entry.Must("ACL", "LOG"), " addr="+addr+" ")
		require.Equal(t, "1", entry.Must("CLIENT", "KILL", "ADDR", addr))
	}

	checks := entry.Number("total_connections_received") + 10*len(backends)
	entry.Await("health checks", func() bool {
		time.Sleep(100 * time.Millisecond) // each poll is a connection too
		return entry.Number("total_connections_received") > checks
	})
	require.Equal(t, "0", entry.Info("client_protocol_errors"))
	require.NotContains(t, entry.Out.String(), "Error accepting")
}
