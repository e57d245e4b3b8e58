package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

func TestTLSFollowsTheDirectiveOfThePurpose(t *testing.T) {
	for config, want := range map[Config][3]bool{
		{}:                                       {false, false, false},
		{TLSReplication: true}:                   {true, false, true},
		{TLSCluster: true}:                       {false, true, true},
		{TLSCluster: true, TLSReplication: true}: {true, true, true},
	} {
		assert.Equal(t, want, [3]bool{config.UsesTLS(Replication), config.UsesTLS(Migrate), config.UsesTLS(Member)}, "%+v", config)
	}
}

func TestNodeCredentials(t *testing.T) {
	for config, want := range map[Config]Credentials{
		{}:                                  {},
		{MasterUser: "u"}:                   {},
		{RequirePass: "r"}:                  {Password: "r"},
		{MasterAuth: "m", RequirePass: "r"}: {Password: "m"},
		{MasterUser: "u", RequirePass: "r"}: {User: "u", Password: "r"},
	} {
		assert.Equal(t, want, config.NodeCredentials(), "%+v", config)
	}
}

func TestMemberEndpoint(t *testing.T) {
	for _, c := range []struct {
		mode          TLSMode
		port, tlsPort uint16
		addr          string
		secure        bool
	}{
		{PreferPlain, 1, 2, "[::1]:1", false},
		{PreferPlain, 0, 2, "[::1]:2", true},
		{PreferTLS, 1, 2, "[::1]:2", true},
		{PreferTLS, 1, 0, "[::1]:1", false},
		{RequireTLS, 1, 2, "[::1]:2", true},
		{RequireTLS, 1, 0, "[::1]:1", true},
	} {
		member := &topology.Node{IP: "::1", Port: c.port, TLSPort: c.tlsPort}
		e, err := Dialer{Mode: c.mode, TLS: &tls.Config{}}.Endpoint(member)
		require.NoError(t, err)
		assert.Equal(t, c.addr, e.Addr, "%+v", c)
		assert.Equal(t, c.secure, e.TLS != nil, "%+v", c)
		_, err = Dialer{Mode: c.mode}.Endpoint(member)
		assert.Equal(t, c.secure, errors.Is(err, ErrNoTLS), "%+v", c)
	}
}

// serve accepts one connection and sends reply. The channel yields what the client sent before it closed the connection.
func serve(t *testing.T, reply string) (Endpoint, <-chan string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	received := make(chan string, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, reply)
		all, _ := io.ReadAll(conn)
		received <- string(all)
	}()
	return Endpoint{Addr: l.Addr().String(), SourceAddr: "127.0.0.1"}, received
}

func TestDialLogsIn(t *testing.T) {
	for user, want := range map[Credentials]string{
		{}:              "",
		{Password: "p"}: "*2\r\n$4\r\nAUTH\r\n$1\r\np\r\n",
		{User: "u"}:     "*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$0\r\n\r\n",
	} {
		e, received := serve(t, "+OK\r\n")
		c, err := e.Dial(t.Context(), user, DefaultTimeout)
		require.NoError(t, err)
		require.NoError(t, c.Close())
		assert.Equal(t, want, <-received)
	}
}

func TestFailedDialClosesTheConnection(t *testing.T) {
	user := Credentials{Password: "secret"}

	e, received := serve(t, "-WRONGPASS no\r\n")
	_, err := e.Dial(t.Context(), user, DefaultTimeout)
	require.EqualError(t, err, "greet "+e.Addr+": auth: WRONGPASS no")
	require.ErrorAs(t, err, new(resp.Error))
	<-received

	e, received = serve(t, "")
	_, err = e.Dial(t.Context(), user, 200*time.Millisecond)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	<-received

	e, received = serve(t, "-ERR this port is not TLS\r\n")
	e.TLS = &tls.Config{ServerName: "localhost"}
	_, err = e.Dial(t.Context(), user, DefaultTimeout)
	require.ErrorAs(t, err, new(*HandshakeError))
	require.NotContains(t, <-received, user.Password)
}
