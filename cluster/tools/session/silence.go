package session

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/tools/manage"
)

// briefTimeout bounds a contact with a host that may be dead. It allows for one lost SYN.
const briefTimeout = 1300 * time.Millisecond

// membership is a node's place in its cluster. It is immutable.
type membership struct {
	id      string
	members []nodelist.Node
}

// watch closes the socket of a new connection if the host is silent and the node has been replaced, or after SilenceLimit. Any other
// outage may pass.
func (r *Remote) watch(socket *timedSocket) {
	opts := &Options{User: r.Opts.User, Password: r.Opts.Password, PasswordFile: r.Opts.PasswordFile, TLS: r.Opts.TLS}
	limit := r.SilenceLimit
	peers.WatchHost(socket.Conn, func(silence time.Duration) bool {
		m := r.membership.Load()
		overLimit := limit > 0 && silence >= limit
		dead := overLimit || m != nil && len(m.members) > 1 && m.replaced(opts)
		socket.silent.Store(dead)
		return dead
	})
}

// replaced asks a random other member whether the node has failed and lost the slots that it had.
func (m *membership) replaced(opts *Options) bool {
	others := slices.DeleteFunc(slices.Clone(m.members), func(n nodelist.Node) bool { return n.ID == m.id })
	other := others[rand.IntN(len(others))]
	r := &Remote{IP: other.Host, Port: other.Port, Opts: opts}
	defer r.Disconnect()
	ctx, cancel := context.WithTimeout(context.Background(), 2*briefTimeout)
	defer cancel()
	nodes, _ := r.Nodes(ctx) // the next call asks another member
	n := manage.Find(nodes, m.id)
	return n != nil && (n.Has("fail") || n.Has("fail?")) && n.Slots.Empty() && !manage.Find(m.members, m.id).Slots.Empty()
}

// probeHost fails if the node's kernel does not accept a connection promptly.
func (r *Remote) probeHost(ctx context.Context) error {
	conn, err := (&net.Dialer{Timeout: briefTimeout}).DialContext(ctx, "tcp", r.Endpoint())
	if err != nil {
		r.Disconnect()
		return err
	}
	return conn.Close()
}
