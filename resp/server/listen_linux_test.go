//go:build !portable

package server

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Between fork and exec, a child process has a copy of every descriptor.
func TestAClosedListenerStopsDespiteACopyOfItsDescriptor(t *testing.T) {
	nl, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	a, err := newAcceptor(nl, 1)
	require.NoError(t, err)
	inherited, err := unix.Dup(a.lfd)
	require.NoError(t, err)
	defer unix.Close(inherited)

	a.close()
	listening, err := unix.GetsockoptInt(inherited, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
	require.NoError(t, err)
	require.Zero(t, listening)
}
