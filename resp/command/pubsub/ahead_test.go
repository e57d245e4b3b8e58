package pubsub_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/pubsub"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
)

// others counts the claims of each name. Each wait ends when the test calls the function from waits.
type others struct {
	waits chan func()

	mu     sync.Mutex // guards claims
	claims map[string]int
}

func (*others) Offer(_, _ []byte, _ bool) func(func()) { return nil }
func (*others) Remote([]byte, bool) int                { return 0 }

func (o *others) Claim(_ channel.Kind, names [][]byte) func(func()) {
	o.count(names, 1)
	return func(ready func()) { o.waits <- ready }
}

func (o *others) Release(_ channel.Kind, names [][]byte) { o.count(names, -1) }

func (o *others) count(names [][]byte, by int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range names {
		o.claims[string(name)] += by
	}
	maps.DeleteFunc(o.claims, func(_ string, n int) bool { return n == 0 })
}

func (o *others) claimed() map[string]int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.claims)
}

func (o *others) awaitNoClaims(t *testing.T) {
	require.Eventually(t, func() bool { return len(o.claimed()) == 0 }, time.Minute, time.Millisecond)
}

// pipeline starts a server, and sends it requests in one write.
func pipeline(t *testing.T, requests string) (*others, net.Conn) {
	return pipelineWithUsers(t, acl.NewList(), requests)
}

func pipelineWithUsers(t *testing.T, users *acl.List, requests string) (*others, net.Conn) {
	o := &others{waits: make(chan func(), 8), claims: map[string]int{}}
	s, err := store.New(store.Options{Databases: 1})
	require.NoError(t, err)
	var d *dispatch.Dispatcher
	table, err := command.New(nil, pubsub.Commands(pubsub.Deps{
		Channels: func() *channel.Registry { return d.Channels() },
		Subscriber: func(c *command.Ctx) *channel.Subscriber {
			c.Sess.SetEndpoint(true)
			return d.Subscriber(c)
		},
		Origin: dispatch.Origin, Others: o, EndpointOthers: o,
	}))
	require.NoError(t, err)
	d = dispatch.New(dispatch.Options{Table: table, Store: s, ACL: users, Loops: 1})
	srv, err := server.New(server.Options{Bind: []string{"127.0.0.1"}, Port: -1, Loops: 1, Settings: server.DefaultSettings()}, d)
	require.NoError(t, err)
	require.NoError(t, srv.Listen())
	srv.Start()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", srv.TCPAddrs()[0].String())
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = conn.Close()
		_ = srv.Stop(context.Background())
		s.Close()
	})
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, requests)
	require.NoError(t, err)
	return o, conn
}

func TestPipelineOfSubscriptionsWaitsOnce(t *testing.T) {
	var requests, want strings.Builder
	for i := range 100 {
		word, name := []string{"subscribe", "psubscribe"}[i%2], fmt.Sprintf("n%02d", i)
		fmt.Fprintf(&requests, "%[1]s %[2]s\r\n%[1]s %[2]s\r\n", word, name)
		want.WriteString(strings.Repeat(fmt.Sprintf("*3\r\n$%d\r\n%s\r\n$3\r\n%s\r\n:%d\r\n", len(word), word, name, i+1), 2))
	}
	o, conn := pipeline(t, requests.String())
	for range 3 { // for the first name, the other channels, and the patterns
		ready := <-o.waits
		claimed := o.claimed()
		require.Len(t, claimed, 100)
		require.Equal(t, 1, claimed["n07"], "a client counts once")
		ready()
	}
	got := make([]byte, want.Len())
	_, err := io.ReadFull(conn, got)
	require.NoError(t, err)
	require.Equal(t, want.String(), string(got))
	o.awaitNoClaims(t)
}

// A websocket server joins and leaves rooms faster than one round trip between the nodes.
func TestShardSubscriptionDoesNotWaitForItsCount(t *testing.T) {
	o, conn := pipeline(t, "SSUBSCRIBE a\r\n")
	for lines := bufio.NewScanner(conn); lines.Text() != ":1"; {
		require.True(t, lines.Scan())
	}
	require.Empty(t, o.waits)
}

func TestOtherCommandEndsTheLookahead(t *testing.T) {
	o, _ := pipeline(t, "SUBSCRIBE a\r\nUNSUBSCRIBE a\r\nSUBSCRIBE b\r\n")
	for _, name := range []string{"a", "b"} {
		ready := <-o.waits
		require.Equal(t, map[string]int{name: 1}, o.claimed())
		ready()
	}
}

func TestClaimsEndWithTheConnection(t *testing.T) {
	o, conn := pipeline(t, "SUBSCRIBE a\r\nSUBSCRIBE b\r\n")
	<-o.waits
	require.NoError(t, conn.Close())
	o.awaitNoClaims(t)
}

func TestSubscriptionWithoutAClaimWaits(t *testing.T) {
	o, conn := pipeline(t, "SUBSCRIBE a\r\nSUBSCRIBE b\r\nSUBSCRIBE c")
	(<-o.waits)()
	(<-o.waits)()
	_, err := io.WriteString(conn, "\r\n")
	require.NoError(t, err)
	ready := <-o.waits
	require.Equal(t, map[string]int{"c": 1}, o.claimed())
	ready()
	for lines := bufio.NewScanner(conn); lines.Text() != ":3"; {
		require.True(t, lines.Scan())
	}
}

func TestWaitingSubscriptionLosesARevokedChannel(t *testing.T) {
	users := acl.NewList()
	o, conn := pipelineWithUsers(t, users, "SUBSCRIBE a\r\n")
	ready := <-o.waits
	_, err := users.SetUser("default", []string{"resetchannels"})
	require.NoError(t, err)
	ready()
	reply, err := bufio.NewReader(conn).ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, reply, "-NOPERM")
	o.awaitNoClaims(t)
}
