package server

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwedReplyIsSentIfTheInputEndsInTheSameRound(t *testing.T) {
	h, owed := newToy(), make(chan *Conn, 1)
	h.onCmd = func(c *Conn, _ [][]byte) bool {
		c.SetOwed(true)
		owed <- c
		return true
	}
	peer := dial(t, serve(t, h, nil))
	peer.send("later\r\n")
	c := <-owed
	stalled, resume := make(chan struct{}), make(chan struct{})
	c.Loop().Post(func() {
		close(stalled)
		<-resume
	})
	<-stalled
	c.Loop().Post(func() {
		c.Write([]byte("+OK\r\n"))
		c.SetOwed(false)
	})
	require.NoError(t, peer.Conn.(*net.TCPConn).CloseWrite())
	close(resume)
	peer.expect("+OK\r\n")
	peer.expectEnd()
}
