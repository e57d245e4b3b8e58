package transfer

import (
	"bytes"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
)

func TestFailedSendReportsThePeersReason(t *testing.T) {
	var unread bytes.Buffer
	require.NoError(t, writeFrame(&unread, protocol.Frame{Kind: protocol.FrameAck}))
	require.NoError(t, writeFrame(&unread, protocol.Frame{Kind: protocol.FrameError, Payload: []byte("out of memory")}))
	conn, peer := net.Pipe()
	defer conn.Close()
	require.NoError(t, peer.Close())

	l := &link{ctx: t.Context(), conn: conn, in: &unread, peer: "target"}
	require.EqualError(t, l.send(protocol.Frame{Kind: protocol.FrameCommands}), "target: out of memory")
	require.ErrorContains(t, l.send(protocol.Frame{Kind: protocol.FrameCommands}), "lost the connection")
}
