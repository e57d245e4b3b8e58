package clustermode

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/store/stat"
)

// wire joins the agent and its connections: messages become frames and frames messages.
// It is the agent's Transport and the connections' Owner.
type wire struct {
	log    *logging.Log
	agent  *clusterAgent
	codecs sync.Pool // of *bus.Codec; frames of different nodes come at once

	// Immutable after open.
	net       *link.Net
	relay     *relay
	listeners []net.Listener

	badFrames stat.Counter

	deaf    atomic.Uint64 // a bit for each bus.Kind that is not listened to (DEBUG DROP-CLUSTER-PACKET-FILTER)
	hangsUp atomic.Bool   // and then the link is closed (DEBUG CLOSE-CLUSTER-LINK-ON-PACKET-DROP)

	// Owned by the agent's loop: the last message encoded, since one is often sent to many.
	last  *bus.Msg
	frame []byte
}

func newWire(log *logging.Log, a *clusterAgent) *wire {
	w := &wire{log: log, agent: a}
	w.codecs.New = func() any { return bus.NewCodec() }
	return w
}

// busSourceAddr returns the source address of the bus's connections, or "" for any. A node without cluster-announce-ip learns its
// address from what its peers see, and the kernel could choose one on which the node does not listen.
func busSourceAddr(v *config.Values) string {
	if v.BindSourceAddr != "" || v.ClusterAnnounceIP != "" {
		return v.BindSourceAddr
	}
	return boundIP(v.Bind)
}

// open listens on the bus port. Nothing is dialed or accepted before the agent starts.
func (w *wire) open(v *config.Values, certs *tlsconf.Provider, guard busGuard, r *relay) error {
	if busPort(v) > 65535 {
		return fmt.Errorf("Port number too high for cluster mode: the cluster bus would be on port %d. Use a port below 55536, or set cluster-port.", busPort(v))
	}
	w.relay = r
	view := w.agent.View()
	o := link.Options{
		Self:             link.Identity{ID: view.Self, Cluster: view.Cluster},
		Owner:            w,
		Events:           w.linkEvent,
		Locate:           w.agent.locate,
		Seed:             host.RandomUint64(),
		HandshakeTimeout: min(3*time.Second, max(NodeTimeout(v), time.Second)),
		LocalAddr:        busSourceAddr(v),
		Pulse:            host.PulseEvery,
		OwnerPings:       true,
	}
	o.Heartbeat, o.DeadAfter = linkTimes(v)
	o.Secret = []byte(v.ClusterBusSecret)
	if tlsconf.BusEnabled(v) {
		o.Auth, o.TLS, o.DialTLS = link.AuthTLS, certs.Bus(), certs.Dial
	} else if v.ClusterBusAuth == config.BusAuthHMAC && v.ClusterBusSecret != "" {
		o.Auth = link.AuthHMAC
	}
	o.Budget[link.PubSub] = int(v.ClusterLinkSendbufLimit)
	var err error
	if o.Auth != link.AuthHMAC {
		if o.Access, err = guard.access(v); err != nil {
			return err
		}
	}
	if w.net, err = link.New(o); err != nil {
		return err
	}
	return w.listen(v)
}

// linkTimes: a peer that says nothing for two thirds of the node timeout gets a new connection, so
// that a broken one cannot be taken for a broken node.
func linkTimes(v *config.Values) (heartbeat, deadAfter time.Duration) {
	deadAfter = max(NodeTimeout(v)*2/3, time.Second)
	return deadAfter / 4, deadAfter
}

// listen opens the bus port on the addresses clients are served on.
func (w *wire) listen(v *config.Values) error {
	port := strconv.Itoa(busPort(v))
	for _, addr := range v.Bind {
		optional := addr != "" && addr[0] == '-'
		if optional {
			addr = addr[1:]
		}
		network, addr := listenAddress(addr)
		l, err := net.Listen(network, net.JoinHostPort(addr, port))
		if err != nil {
			if optional {
				continue
			}
			w.net.Close()
			return fmt.Errorf("Failed listening on port %s (cluster bus, %s), aborting: %w", port, addr, err)
		}
		w.listeners = append(w.listeners, busListener{l.(*net.TCPListener)})
	}
	return nil
}

// listenAddress returns the network and the host for one word of the bind directive, as the client port chooses them. An IP address
// selects its own family, because Go opens a wildcard of the network "tcp" for both.
func listenAddress(word string) (network, host string) {
	switch {
	case word == "*":
		return "tcp4", "0.0.0.0"
	case word == "::*":
		return "tcp6", "::"
	case net.ParseIP(word) == nil:
		return "tcp", word
	case strings.Contains(word, ":"):
		return "tcp6", word
	}
	return "tcp4", word
}

// listensOn reports whether a connection to this address would reach one of the node's bus listeners. A wildcard listener counts only
// for loopback, because a load balancer such as IPVS can forward another local address to a different node.
func (w *wire) listensOn(ip net.IP, port int) bool {
	return slices.ContainsFunc(w.listeners, func(l net.Listener) bool {
		bound, ok := l.Addr().(*net.TCPAddr)
		if !ok || bound.Port != port {
			return false
		}
		sameFamily := (bound.IP.To4() == nil) == (ip.To4() == nil)
		return bound.IP.Equal(ip) || bound.IP.IsUnspecified() && sameFamily && ip.IsLoopback()
	})
}

// busListener frees its port when it is closed, even if a child process still has the descriptor.
type busListener struct{ *net.TCPListener }

func (l busListener) Close() error {
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
	}
	return l.TCPListener.Close()
}

// serve begins to accept and to dial. The agent is ready for what comes.
func (w *wire) serve() {
	for _, l := range w.listeners {
		w.net.Serve(l)
	}
}

func (w *wire) close() {
	if w.net == nil {
		return
	}
	w.net.Close()
	for _, l := range w.listeners {
		_ = l.Close() // still open if the node never started
	}
}

func (w *wire) Identify(self bus.NodeID, cluster bus.ClusterID) {
	w.net.Identify(link.Identity{ID: self, Cluster: cluster})
}

func (w *wire) SetPeers(peers []core.Peer) {
	targets := make([]link.Target, 0, len(peers))
	for _, p := range peers {
		if t := busTarget(p); len(t.Addrs) > 0 {
			targets = append(targets, t)
		}
	}
	w.net.SetPeers(targets)
}

func busTarget(p core.Peer) link.Target {
	t := link.Target{ID: p.ID, MembersOnly: p.MembersOnly}
	for _, host := range []string{p.IP, p.Host} {
		if host != "" {
			t.Addrs = append(t.Addrs, net.JoinHostPort(host, strconv.Itoa(int(p.CPort))))
		}
	}
	return t
}

func (w *wire) HangUp() { w.net.HangUp() }

// bulk says which messages wait for heartbeats, leases and votes.
func bulk(k bus.Kind) link.Channel {
	switch k {
	case bus.KindTable, bus.KindSlotMap, bus.KindBuckets:
		return link.Bulk
	}
	return link.Control
}

func (w *wire) Send(e *core.Envelope) {
	if e.Msg != w.last {
		codec := w.codecs.Get().(*bus.Codec)
		frame, err := codec.Append(nil, e.Msg) // the connections keep the frame
		w.codecs.Put(codec)
		if err != nil {
			w.log.Warn("Cannot encode a cluster bus message of type {kind}: {error}", zap.Stringer("kind", e.Msg.Kind()), zap.Error(err))
			return
		}
		w.last, w.frame = e.Msg, frame
	}
	channel := bulk(e.Msg.Kind())
	if e.To.IsZero() {
		w.net.SendAddr(net.JoinHostPort(e.IP, strconv.Itoa(int(e.CPort))), channel, w.frame)
		return
	}
	w.net.Send(e.To, channel, w.frame)
}

func (w *wire) Links() (out []agent.Link) {
	for _, i := range w.net.Links() {
		out = append(out, agent.Link{
			Node: i.ID, Inbound: !i.Dialed, CreatedMs: i.CreatedMs, Events: i.Events, Allocated: i.Allocated, Used: i.Used,
		})
	}
	return out
}

// memory returns the size of the connections' buffers.
func (w *wire) memory() (bytes int64) {
	for _, i := range w.net.Links() {
		bytes += i.Allocated
	}
	return bytes
}

func (w *wire) OverLimit() uint64 { return w.net.OverLimit() }

// Frame implements link.Owner.
func (w *wire) Frame(from link.Peer, purpose link.Purpose, frame []byte) {
	codec := w.codecs.Get().(*bus.Codec)
	m, err := codec.Decode(frame)
	w.codecs.Put(codec)
	if err != nil {
		w.badFrames.Inc()
		if w.badFrames.Load() == 1 {
			w.log.Warn("Invalid cluster bus frame from {peer_id} ({peer_addr}): {error}. Further ones are only counted, in cluster_bad_frames",
				zap.Stringer("peer_id", from.ID), zap.String("peer_addr", from.Addr), zap.Error(err))
		}
		return
	}
	if w.ignored(from, purpose, m) {
		return
	}
	if purpose == link.ForPubSub {
		if !w.relay.receive(from, m) {
			w.badFrames.Inc()
		}
		return
	}
	if int(m.Kind()) >= bus.Kinds { // valid only on a pub/sub connection
		w.badFrames.Inc()
		return
	}
	w.agent.Receive(from.ID, from.IP, m)
}

func (w *wire) LinkUp(p link.Peer) { w.agent.LinkUp(p.ID, p.IP) }
func (w *wire) LinkDown(p link.Peer, why error) {
	w.log.Detail("Cluster bus connection with {peer_id} ({peer_addr}) lost: {error}",
		zap.Stringer("peer_id", p.ID), zap.String("peer_addr", p.Addr), zap.Error(why))
	w.agent.LinkDown(p.ID)
}

func (w *wire) linkEvent(e link.Event) {
	switch e.Kind {
	case link.Unauthenticated:
		w.log.Notice("The cluster bus has no authentication (no cluster-bus-secret or password). It accepts new nodes from loopback addresses and, unless protected mode applies, from private ones")
	case link.MessagesDropped:
		w.relay.fanout.Stats.Dropped.Add(int64(e.Frames))
		w.log.Warn("Dropping published messages for node {peer_id}, which is not reading them ({bytes} bytes were queued): {error}",
			zap.Stringer("peer_id", e.Node), zap.Int("bytes", e.Bytes), zap.Error(e.Err))
	case link.Rejected:
		if e.Reason == link.Silent { // somebody looked whether the port answers, as `cluster create` does
			w.log.Detail("Cluster bus connection with {peer_addr} closed before the handshake: {error}",
				zap.String("peer_addr", e.Host), zap.Error(e.Err))
			return
		}
		w.log.Warn("Cluster bus connection with {peer_addr} failed: {error}", zap.String("peer_addr", e.Host), zap.Error(e.Err))
	}
}

func (w *wire) connections() int64 {
	if w.net == nil { // the server counts descriptors before the bus opens
		return 0
	}
	return w.net.Stats.Links.Load()
}

func (w *wire) register(s *stat.Section) {
	st := &w.net.Stats
	s.Counted("cluster_frames_in", "frames received on the bus", &st.FramesIn)
	s.Counted("cluster_frames_out", "frames sent on the bus", &st.FramesOut)
	s.Counted("cluster_bytes_in", "bytes received on the bus", &st.BytesIn)
	s.Counted("cluster_bytes_out", "bytes sent on the bus", &st.BytesOut)
	s.Counted("cluster_dials", "bus connections dialed", &st.Dials)
	s.Counted("cluster_dial_failures", "dials that failed", &st.DialFails)
	s.Counted("cluster_accepts", "bus connections accepted", &st.Accepts)
	s.Int("cluster_rejects", "bus connections refused", stat.Count, func() (sum int64) {
		for i := range st.Rejects {
			sum += st.Rejects[i].Load()
		}
		return sum
	})
	s.Counted("cluster_rejects_wrong_secret", "bus connections refused because of a wrong secret", &st.Rejects[link.BadProof])
	s.Counted("cluster_rejects_wrong_auth", "bus connections refused because only one side has a secret", &st.Rejects[link.WrongAuth])
	s.Counted("cluster_dropped_bytes", "bytes that did not fit into a connection's budget", &st.DroppedBytes)
	s.Counted("cluster_bad_frames", "malformed bus frames", &w.badFrames)
}
