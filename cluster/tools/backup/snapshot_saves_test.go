package backup

import (
	"bufio"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

func TestCancelledSaveIsRepeatedAfterTheSyncEnds(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	var requests atomic.Int32
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		replies := []string{"-ERR Background save already in progress\r\n", "+Background saving started\r\n"}
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			switch lines.Text() {
			case "PING":
				_, _ = io.WriteString(conn, "+PONG\r\n")
			case "SCHEDULE":
				_, _ = io.WriteString(conn, replies[min(requests.Add(1)-1, 1)])
			}
		}
	}()
	r := new(session.Session).NewRemote("127.0.0.1", listener.Addr().(*net.TCPAddr).Port)
	defer r.Disconnect()
	(&snapshot{senders: []*session.Remote{r}, cancelled: []bool{true}}).close(t.Context())
	require.EqualValues(t, 2, requests.Load())
}
