package proc

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// DelayReplication sets the latency of the stream that a replica receives from its primary, also for the bytes in transit. Forever
// stalls the stream. When the primary closes the connection or dies, the bytes in transit are lost, as if its machine had failed.
// Acknowledgements, the cluster bus and links with TLS are not delayed.
func (w *Network) DelayReplication(replica *Node, latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latency[replica.Host] = latency
}

func (w *Network) latencyOf(host string) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latency[host]
}

// replicationLink is a connection to a node. Once it has carried a PSYNC, it delays what the node sends. One goroutine may read
// while another writes.
type replicationLink struct {
	primary net.Conn             // immutable
	latency func() time.Duration // immutable

	streaming atomic.Bool
	inTransit []segment // owned by the reader
}

type segment struct {
	sent time.Time
	data []byte
}

func (l *replicationLink) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("$5\r\nPSYNC\r\n")) {
		l.streaming.Store(true)
	}
	return l.primary.Write(p)
}

// Read keeps reading from the primary while segments wait, so that the latency does not limit the throughput.
func (l *replicationLink) Read(p []byte) (int, error) {
	const recheck = 20 * time.Millisecond // a change of the latency cannot interrupt a read
	for {
		var deadline time.Time
		if len(l.inTransit) > 0 {
			first := &l.inTransit[0]
			left := l.latency() - time.Since(first.sent)
			if left <= 0 {
				n := copy(p, first.data)
				first.data = first.data[n:]
				if len(first.data) == 0 {
					l.inTransit = l.inTransit[1:]
				}
				return n, nil
			}
			deadline = time.Now().Add(min(left, recheck))
		}
		_ = l.primary.SetReadDeadline(deadline) // the read reports a closed connection
		n, err := l.primary.Read(p)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil || !l.streaming.Load():
			return n, err
		default:
			l.inTransit = append(l.inTransit, segment{time.Now(), bytes.Clone(p[:n])})
		}
	}
}
