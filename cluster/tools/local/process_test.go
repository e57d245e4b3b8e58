package local

import (
	"context"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/redcon"
)

func TestAwaitReadyRetriesAfterASilentListener(t *testing.T) {
	for _, password := range []string{"", "secret"} {
		t.Run("password="+password, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", loopback(0))
			require.NoError(t, err)
			defer func() { _ = l.Close() }()
			go func() {
				silent, err := l.Accept()
				if err != nil {
					return
				}
				defer func() { _ = silent.Close() }()
				_ = redcon.Serve(l, func(c redcon.Conn, _ redcon.Command) { c.WriteString("OK") }, nil, nil)
			}()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			p := process{port: l.Addr().(*net.TCPAddr).Port, password: password, cmd: &exec.Cmd{Process: &os.Process{}}}
			require.NoError(t, p.awaitReady(ctx))
		})
	}
}
