package api

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client"
)

// cannedConn is a connection to a node that has sent replies.
func cannedConn(t *testing.T, replies string) *conn {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = ours.Close() })
	go func() { _, _ = io.Copy(io.Discard, theirs) }()
	go func() { _, _ = io.WriteString(theirs, replies) }()
	return &conn{client: client.New(ours, client.Options{})}
}

func TestUnknownTypeIsDescribedAndDeletable(t *testing.T) {
	key := []byte("k")
	page, err := readValue(cannedConn(t, "+OK\r\n+future\r\n:-1\r\n:64\r\n:-1\r\n"), valueRequest{Key: key}, pageSize)
	require.NoError(t, err)
	require.True(t, page.Opaque)
	require.Equal(t, "future", page.Type)
	require.EqualValues(t, 64, page.Memory)

	in := editRequest{elementRequest: elementRequest{Key: key, Type: "future"}, Action: "delete"}
	commands, err := planEdit(cannedConn(t, "+future\r\n"), in)
	require.NoError(t, err)
	require.Equal(t, [][]string{{"UNLINK", "k"}}, commands)
	in.Action = "replace"
	_, err = planEdit(cannedConn(t, "+future\r\n"), in)
	require.ErrorIs(t, err, errBadEdit)
}
