//go:build integration

package cluster

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// refuseHold relays connections to addr, and closes one that asks for the default pause of an hour.
func refuseHold(t *testing.T, addr string) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		for buf := make([]byte, 4096); ; {
			n, err := client.Read(buf)
			if err != nil || bytes.Contains(buf[:n], []byte("3600000")) {
				return
			}
			_, _ = server.Write(buf[:n])
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go relay(client)
		}
	}()
	return l
}

// isPaused reports whether a server holds back a command that it could replicate.
func isPaused(n *proc.Node) bool {
	conn := n.Dial()
	defer conn.Close()
	conn.SetIOTimeout(2 * time.Second)
	_, err := conn.Do("PUBLISH", "probe", "1")
	return err != nil
}

func testImportPausesTheReplicasThatSentinelCouldPromote(t *testing.T, to *grid) {
	from := startPeer(t, proc.Redis(t))
	startReplica := func(directives ...string) *proc.Node {
		r := startPeer(t, proc.Redis(t), append(directives, "--replicaof", from.Host, fmt.Sprint(from.Port))...)
		r.Await("is in sync", func() bool { return r.Info("master_link_status") == "up" })
		return r
	}
	replica, cutOff, never, dead := startReplica(), startReplica(), startReplica("--replica-priority", "0"), startReplica()
	replica.Must("ACL", "SETUSER", "default", "-client|pause")
	dryRun := []string{"import", to.Nodes[0].Addr(), "--dry-run", "--cutover", "--from", from.Addr()}
	subscriber := from.Dial()
	subscribe := func(channel string) {
		_, err := subscriber.Do("SUBSCRIBE", channel)
		require.NoError(t, err)
	}
	subscribe("news")
	require.NotContains(t, to.Tool(dryRun...), "Sentinel")
	subscribe("__sentinel__:hello")
	require.Contains(t, to.ToolFails(dryRun...), replica.Addr())

	replica.Must("ACL", "SETUSER", "default", "+client|pause")
	from.Must("CONFIG", "SET", "repl-diskless-sync-delay", 3600) // holds the import between its plan and its copy
	automatic := startImport(to, from.Addr(), "--cutover")
	automatic.await("Also pause the replicas")
	replica.Must("ACL", "SETUSER", "default", "-client|pause")
	from.Must("CONFIG", "SET", "repl-diskless-sync-delay", 0)
	automatic.await("attempt 3 of 3 failed", replica.Addr(), "The target was not rolled back")
	require.Equal(t, 1, automatic.Code(proc.Patience))

	im := startImport(to, from.Addr())
	im.await("a cutover will fail", "Ready")
	im.Signal(syscall.SIGUSR1)
	im.await("attempt 3 of 3 failed", replica.Addr())
	require.False(t, isPaused(from))

	replica.Must("ACL", "SETUSER", "default", "+client|pause")
	front := refuseHold(t, dead.Addr())
	dead.Must("CONFIG", "SET", "replica-announce-port", front.Addr().(*net.TCPAddr).Port)
	dead.Must("CLIENT", "KILL", "TYPE", "master")
	from.Await("lists the new address", func() bool {
		return strings.Contains(from.Do("INFO", "replication"), fmt.Sprintf("port=%d,state=online", front.Addr().(*net.TCPAddr).Port))
	})
	im.Signal(syscall.SIGUSR1)
	im.await("attempt 3 of 3 failed", front.Addr().String())
	require.Contains(t, replica.Info("cmdstat_client|unpause"), "calls=3,")
	require.False(t, isPaused(from) || isPaused(replica))

	dead.Kill()
	from.Await("has lost a replica", func() bool {
		return !strings.Contains(from.Do("INFO", "replication"), fmt.Sprintf("port=%d,", front.Addr().(*net.TCPAddr).Port))
	})
	im.Signal(syscall.SIGUSR1)
	im.await("attempt 3 of 3 failed", "gone for good")
	require.False(t, isPaused(from))

	dead.Start()
	dead.Must("CONFIG", "SET", "replica-priority", 0)
	cutOff.Must("CONFIG", "SET", "masterauth", "wrong")
	cutOff.Must("CLIENT", "KILL", "TYPE", "master")
	im.Signal(syscall.SIGUSR1)
	im.await("CLIENT UNPAUSE on", replica.Addr(), "[OK]")
	for n, paused := range map[*proc.Node]bool{from: true, replica: true, cutOff: true, never: false} {
		require.Equal(t, paused, isPaused(n), n.Addr())
	}
}
