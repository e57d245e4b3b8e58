package feed

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// dropPackets makes the kernel ignore all that arrives for conn, like a firewall that has forgotten the connection.
func dropPackets(t *testing.T, conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	require.NoError(t, err)
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	require.NoError(t, raw.Control(func(fd uintptr) {
		require.NoError(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
	}))
}

func TestReadLeavesASilentConnectionButAwaitsABusyNode(t *testing.T) {
	t.Parallel()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	request := func(prepare func(*net.TCPConn)) (*net.TCPConn, <-chan error) {
		r := Cluster{Opts: new(session.Options)}.remote()
		require.NoError(t, r.SetAddr(l.Addr().String()))
		require.NoError(t, r.Connect(t.Context()))
		node, err := l.AcceptTCP()
		require.NoError(t, err)
		t.Cleanup(func() { _ = node.Close() })
		prepare(node)
		result := make(chan error, 1)
		go func() {
			defer r.Disconnect()
			_, err := caller(r, r.Addr, readTimeout)(t.Context(), "PING")
			result <- err
		}()
		return node, result
	}
	busyNode, busy := request(func(*net.TCPConn) {})
	_, forgotten := request(func(node *net.TCPConn) { dropPackets(t, node) })

	began := time.Now()
	require.ErrorIs(t, <-forgotten, peers.ErrHostSilent)
	require.Greater(t, time.Since(began), silenceLimit-time.Second)
	_, err = busyNode.Write([]byte("+PONG\r\n"))
	require.NoError(t, err)
	require.NoError(t, <-busy)
}
