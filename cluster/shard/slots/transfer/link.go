package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

// wireVersion is the version of the frames; docs/internals/formats.md specifies them.
const wireVersion = "1"

// The roles that CLUSTER TRANSFERSLOTS gives to its receiver.
const (
	roleImport = "IMPORT"
	roleExport = "EXPORT"
	roleStore  = "STORE" // a replica of the target stores the copy
	roleLog    = "LOG"   // a replica of the source adds the slots to its export log
	roleKeys   = "KEYS"  // a primary sends the keys that move to a key group
)

// peerNames are what errors call the node that has a role.
var peerNames = map[string]string{roleImport: "target", roleExport: "source", roleStore: "replica", roleLog: "replica", roleKeys: "source"}

// peerError is the reason for which the other node ended the job.
type peerError struct{ peer, reason string }

func (e *peerError) Error() string { return fmt.Sprintf("%s: %.500s", e.peer, e.reason) }

const (
	headerBytes = 1 + 8 + 4
	// frameBytes is the usual size of a payload. A single command may exceed it, up to maxFrameBytes.
	frameBytes    = 128 << 10
	maxFrameBytes = 1<<31 - 1
	// minWindow and maxWindow bound how many frames the source sends ahead of their acknowledgements.
	minWindow, maxWindow = 8, 96
	// lingerTimeout bounds the attempt to tell the other node why a job failed.
	lingerTimeout = time.Second
)

// window grows with the distance. Frames in transit use only socket buffers, but the freeze may have to wait for them, so a near target
// that is slow gets few.
func window(roundTrip time.Duration) int {
	return min(minWindow+2*int(roundTrip.Milliseconds()), maxWindow)
}

// link is the connection between the two ends of a job. The job's goroutine owns it.
type link struct {
	ctx     context.Context
	conn    net.Conn
	in      io.Reader
	peer    string // its name in errors
	unwatch func() bool
	payload bytes.Buffer
	torn    bool        // a frame was partly written
	silent  atomic.Bool // the connection was closed because the host is dead; any goroutine
}

// replaced reports whether a node has been forgotten, or has failed while another node leads its shard.
func replaced(v *topology.View, id bus.NodeID) bool {
	at, known := v.Find(id)
	if !known {
		return true
	}
	peer := &v.Nodes[at]
	return peer.Health == topology.Failed && slices.ContainsFunc(v.Nodes, func(n topology.Node) bool {
		return n.Shard == peer.Shard && n.Role == topology.RolePrimary && n.Health != topology.Failed
	})
}

// newLink gives up a silent host early only if its node has been replaced. Otherwise the job can continue after the outage.
func (e *Engine) newLink(ctx context.Context, id bus.NodeID, peer string, conn net.Conn, in io.Reader) *link {
	l := &link{ctx: ctx, conn: conn, in: bufio.NewReader(in), peer: peer}
	peers.WatchHost(conn, func(time.Duration) bool {
		l.silent.Store(replaced(e.cluster.View(), id))
		return l.silent.Load()
	})
	l.unwatch = context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	return l
}

// dial has peer start the other end of j.
func (e *Engine) dial(j *job, peer *topology.Node) (*link, error) {
	return e.dialAs(j.ctx, j, peer, j.peerRole(), peerTimeout)
}

func (j *job) peerRole() string {
	if j.exporting {
		return roleImport
	}
	return roleExport
}

// dialAs gives peer a role in j. The link lasts until ctx ends.
func (e *Engine) dialAs(ctx context.Context, j *job, peer *topology.Node, role string, timeout time.Duration) (*link, error) {
	login, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := e.Dial(login, peer)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to node %s: %w", peer.ID, err)
	}
	argv := []string{"CLUSTER", "TRANSFERSLOTS", wireVersion, role, j.id, e.cluster.View().Self.String(), peer.ID.String()}
	for _, r := range j.slots.Ranges() {
		argv = append(argv, strconv.Itoa(int(r.First)), strconv.Itoa(int(r.Last)))
	}
	for _, request := range [][]string{j.login, argv} {
		if request != nil && err == nil {
			var reply resp.Value
			reply, err = c.DoContext(login, request...)
			err = cmp.Or(err, reply.Err())
		}
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("cannot connect to node %s: %w", peer.ID, err)
	}
	return e.newLink(ctx, peer.ID, peerNames[role], c.Conn(), c.Stream()), nil
}

// arm starts the timeout of one operation. It checks ctx afterwards, because it may have overwritten a cancellation's deadline.
func (l *link) arm() error {
	_ = l.conn.SetDeadline(time.Now().Add(peerTimeout)) // the operation reports a closed connection
	return context.Cause(l.ctx)
}

func (l *link) send(f protocol.Frame) error {
	if len(f.Payload) > maxFrameBytes {
		return errors.New("a command exceeds 2 GiB")
	}
	if err := l.arm(); err != nil {
		return err
	}
	if err := writeFrame(l.conn, f); err != nil {
		l.torn = true
		return l.explainSendError(err)
	}
	return nil
}

// explainSendError prefers the reason that the other node sent before it closed the connection. The deadline of the send still applies.
func (l *link) explainSendError(sendErr error) error {
	var payload bytes.Buffer
	for {
		f, err := readFrame(l.in, &payload)
		if err != nil {
			return l.lost(sendErr)
		}
		if f.Kind == protocol.FrameError {
			return &peerError{l.peer, string(f.Payload)}
		}
	}
}

func (l *link) receive() (protocol.Frame, error) {
	if err := l.arm(); err != nil {
		return protocol.Frame{}, err
	}
	f, err := readFrame(l.in, &l.payload)
	if err != nil {
		return f, l.lost(err)
	}
	if f.Kind == protocol.FrameError {
		return f, &peerError{l.peer, string(f.Payload)}
	}
	return f, nil
}

func (l *link) lost(err error) error {
	if l.silent.Load() {
		err = peers.ErrHostSilent
	}
	return fmt.Errorf("lost the connection to the %s: %w", l.peer, err)
}

// hangUp closes a link in the background, after telling the other node the reason if there is one.
func (e *Engine) hangUp(l *link, reason error) {
	reason = causeOr(l.ctx, reason)
	l.unwatch()
	e.workers.Go(func() {
		_ = l.conn.SetDeadline(time.Now().Add(lingerTimeout))
		if reason != nil && !l.torn && writeFrame(l.conn, protocol.Frame{Kind: protocol.FrameError, Payload: []byte(reason.Error())}) == nil {
			_, _ = io.Copy(io.Discard, l.conn) // closing with unread input would reset the connection and lose the frame
		}
		_ = l.conn.Close()
	})
}

func writeFrame(w io.Writer, f protocol.Frame) error {
	header := append(make([]byte, 0, headerBytes), byte(f.Kind))
	header = binary.BigEndian.AppendUint64(header, f.Number)
	buffers := net.Buffers{binary.BigEndian.AppendUint32(header, uint32(len(f.Payload))), f.Payload}
	_, err := buffers.WriteTo(w)
	return err
}

// readFrame grows payload only as bytes arrive, whatever the header announces.
func readFrame(r io.Reader, payload *bytes.Buffer) (protocol.Frame, error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return protocol.Frame{}, err
	}
	size := binary.BigEndian.Uint32(header[9:])
	if size > maxFrameBytes {
		return protocol.Frame{}, errors.New("the frame is too large")
	}
	payload.Reset()
	_, err := io.CopyN(payload, r, int64(size))
	return protocol.Frame{Kind: protocol.FrameKind(header[0]), Number: binary.BigEndian.Uint64(header[1:]), Payload: payload.Bytes()}, err
}
