package transfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
)

// wireVersion is the version of the frames; docs/cluster-protocol.md specifies them.
const wireVersion = "1"

type frameKind byte

const (
	frameBegin    frameKind = 'B' // number: the source's map version; payload: the target's shard id
	frameSize     frameKind = 'Z' // number: the memory that the keys take
	frameLibrary  frameKind = 'L' // payload: the code of a function library
	frameCommands frameKind = 'C' // number: the database; payload: RESP commands
	frameSync     frameKind = 'S' // acknowledged when the target's replicas have all earlier frames
	frameReady    frameKind = 'R' // like frameSync; number: the map version of the handoff
	frameAck      frameKind = '+'
	frameError    frameKind = '-' // payload: the reason; ends the job
)

const (
	headerBytes = 1 + 8 + 4
	// frameBytes is the usual size of a payload. A single command may exceed it, up to maxFrameBytes.
	frameBytes    = 128 << 10
	maxFrameBytes = 1<<31 - 1
	// window is how many frames the source sends ahead of their acknowledgements.
	window = 8
	// lingerTimeout bounds the attempt to tell the other node why a job failed.
	lingerTimeout = time.Second
)

type frame struct {
	kind    frameKind
	number  uint64
	payload []byte // when received, valid until the next frame
}

// link is the connection between the two ends of a job. The job's goroutine owns it.
type link struct {
	ctx     context.Context
	conn    net.Conn
	in      io.Reader
	peer    string // "source" or "target"
	unwatch func() bool
	payload bytes.Buffer
	torn    bool // a frame was partly written
}

func newLink(j *job, conn net.Conn, in io.Reader) *link {
	l := &link{ctx: j.ctx, conn: conn, in: bufio.NewReader(in), peer: "source"}
	if j.exporting {
		l.peer = "target"
	}
	l.unwatch = context.AfterFunc(j.ctx, func() { _ = conn.SetDeadline(time.Now()) })
	return l
}

// dial has peer start the other end of j.
func (e *Engine) dial(j *job, peer *topology.Node) (*link, error) {
	c, err := e.Dial(j.ctx, peer)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to node %s: %w", peer.ID, err)
	}
	role := "EXPORT"
	if j.exporting {
		role = "IMPORT"
	}
	argv := []string{"CLUSTER", "TRANSFERSLOTS", wireVersion, role, j.id, e.cluster.View().Self.String(), peer.ID.String()}
	for _, r := range j.slots.Ranges() {
		argv = append(argv, strconv.Itoa(int(r.First)), strconv.Itoa(int(r.Last)))
	}
	ctx, cancel := context.WithTimeout(j.ctx, peerTimeout)
	defer cancel()
	reply, err := c.DoContext(ctx, argv...)
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("cannot connect to node %s: %w", peer.ID, err)
	}
	return newLink(j, c.Conn(), c.Stream()), nil
}

// arm starts the timeout of one operation. It checks ctx afterwards, because it may have overwritten a cancellation's deadline.
func (l *link) arm() error {
	_ = l.conn.SetDeadline(time.Now().Add(peerTimeout)) // the operation reports a closed connection
	return context.Cause(l.ctx)
}

func (l *link) send(f frame) error {
	if len(f.payload) > maxFrameBytes {
		return errors.New("a command exceeds 2 GiB")
	}
	if err := l.arm(); err != nil {
		return err
	}
	if err := writeFrame(l.conn, f); err != nil {
		l.torn = true
		return l.lost(err)
	}
	return nil
}

func (l *link) receive() (frame, error) {
	if err := l.arm(); err != nil {
		return frame{}, err
	}
	f, err := readFrame(l.in, &l.payload)
	if err != nil {
		return f, l.lost(err)
	}
	if f.kind == frameError {
		return f, fmt.Errorf("%s: %.500s", l.peer, f.payload)
	}
	return f, nil
}

func (l *link) lost(err error) error {
	return fmt.Errorf("lost the connection to the %s: %w", l.peer, err)
}

// hangUp closes a link in the background, after telling the other node the reason if there is one.
func (e *Engine) hangUp(l *link, reason error) {
	reason = causeOr(l.ctx, reason)
	l.unwatch()
	e.workers.Go(func() {
		_ = l.conn.SetDeadline(time.Now().Add(lingerTimeout))
		if reason != nil && !l.torn && writeFrame(l.conn, frame{kind: frameError, payload: []byte(reason.Error())}) == nil {
			_, _ = io.Copy(io.Discard, l.conn) // closing with unread input would reset the connection and lose the frame
		}
		_ = l.conn.Close()
	})
}

func writeFrame(w io.Writer, f frame) error {
	header := append(make([]byte, 0, headerBytes), byte(f.kind))
	header = binary.BigEndian.AppendUint64(header, f.number)
	buffers := net.Buffers{binary.BigEndian.AppendUint32(header, uint32(len(f.payload))), f.payload}
	_, err := buffers.WriteTo(w)
	return err
}

// readFrame grows payload only as bytes arrive, whatever the header announces.
func readFrame(r io.Reader, payload *bytes.Buffer) (frame, error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return frame{}, err
	}
	size := binary.BigEndian.Uint32(header[9:])
	if size > maxFrameBytes {
		return frame{}, errors.New("the frame is too large")
	}
	payload.Reset()
	_, err := io.CopyN(payload, r, int64(size))
	return frame{frameKind(header[0]), binary.BigEndian.Uint64(header[1:]), payload.Bytes()}, err
}
