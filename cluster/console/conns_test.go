package console

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOldestConnectionIsClosedAtTheLimit(t *testing.T) {
	var limit connLimit
	var conns []net.Conn
	for range maxConns + 1 {
		c, _ := net.Pipe()
		conns = append(conns, c)
		limit.track(c, http.StateNew)
		limit.track(conns[0], http.StateActive)
	}
	for i, c := range conns {
		require.Equal(t, i == 1, c.SetDeadline(time.Time{}) != nil, "connection %d closed", i)
	}
}
