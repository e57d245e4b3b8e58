package repl

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus/wire"
)

// unreadLink returns a link whose primary does not read, and the primary's end of the connection.
func unreadLink(t *testing.T, timeout time.Duration) (*link, net.Conn) {
	n := nodeWith(t, func(*testNode, *Deps) {})
	defer n.l.Close()
	o := *n.e.opts.Load()
	o.Timeout = timeout
	n.e.opts.Store(&o)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.(*net.TCPConn).SetWriteBuffer(16<<10))
	conn, _ = wire.Own(conn)
	primary, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(); primary.Close() })
	require.NoError(t, primary.SetReadDeadline(time.Now().Add(time.Minute)))
	l := newLink(n.e.asReplica, "127.0.0.1", n.port)
	l.attach(conn)
	return l, primary
}

func TestFullSocketNeitherBlocksTheApplierNorCutsAnAck(t *testing.T) {
	l, primary := unreadLink(t, time.Hour)
	ack, built := string(l.appendAck(nil)), 0
	for ; len(l.ackSoon) == 0; built++ {
		l.answerGetack()
	}
	l.answerGetack()
	require.LessOrEqual(t, len(l.out.unsent), len(ack))
	sent := make(chan error, 1)
	go func() { sent <- l.sendAck(); l.hangUp() }()
	got, err := io.ReadAll(primary)
	require.NoError(t, err)
	require.NoError(t, <-sent)
	require.Len(t, got, (built+1)*len(ack))
	require.Empty(t, strings.ReplaceAll(string(got), ack, ""))
}

func TestWriteTimeoutClosesTheLink(t *testing.T) {
	l, primary := unreadLink(t, 10*time.Millisecond)
	require.ErrorIs(t, l.send(make([]byte, 8<<20)), os.ErrDeadlineExceeded)
	_, err := io.Copy(io.Discard, primary)
	require.NoError(t, err)
}

func TestBlockedWriteDelaysNeitherTheApplierNorStop(t *testing.T) {
	l, primary := unreadLink(t, time.Minute)
	sent := make(chan error, 1)
	go func() { sent <- l.send(make([]byte, 8<<20)) }()
	_, err := primary.Read(make([]byte, 1))
	require.NoError(t, err)
	l.answerGetack()
	require.Len(t, l.ackSoon, 1)
	l.stop()
	require.ErrorIs(t, <-sent, net.ErrClosed)
}
