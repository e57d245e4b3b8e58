package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
)

// inboundCheckEvery limits the cost of checkInbound, which makes a system call for each link.
const inboundCheckEvery = 500 * time.Millisecond

// inboundLinks are the links that other nodes have opened to one loop. maxclients bounds them. Owned by the loop.
type inboundLinks struct {
	links     []*server.Conn
	nextCheck int64 // on the loop's monotonic clock
}

// accept starts to monitor a link from an entry node.
func (l *loop) accept(socket *server.Conn) {
	startHeartbeat(socket.FD(), l.e.deps.Settings().NodeTimeout)
	l.inbound.links = append(l.inbound.links, socket)
	l.needTick()
}

// checkInbound ends the links of entry nodes that are silent or have failed, so that their blocked commands consume no data.
func (l *loop) checkInbound() {
	if l.events.Mono < l.inbound.nextCheck {
		return
	}
	l.inbound.nextCheck = l.events.Mono + int64(inboundCheckEvery)
	timeout := l.e.deps.Settings().NodeTimeout
	l.inbound.links = slices.DeleteFunc(l.inbound.links, func(socket *server.Conn) bool {
		switch {
		case socket.Closing():
		case peerIsSilent(socket.FD(), timeout):
			socket.Close(nil)
		case l.events.NowMs-socket.CreatedMs() >= timeout.Milliseconds() && l.hasFailed(dispatch.LinkOrigin(socket), timeout):
			dispatch.DeclineLink(socket) // a node that was only paused retries the requests
		default:
			return false
		}
		return true
	})
}

// hasFailed reports whether a member is marked as failed and has not been heard from since. The mark outlasts a primary's return.
func (l *loop) hasFailed(member string, timeout time.Duration) bool {
	id, _ := bus.ParseNodeID(member)
	p := l.byID[id]
	return p != nil && p.node.Health == topology.Failed && l.events.NowMs-p.node.PongMs >= timeout.Milliseconds()
}
