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

// DelayReplies adds d to each round trip through the proxies, by delaying what a node sends on the connections that it accepts.
func (w *Network) DelayReplies(d time.Duration) { w.roundTrip.Store(int64(d)) }

func (w *Network) latencyOf(host string, streaming bool) time.Duration {
	latency := time.Duration(w.roundTrip.Load())
	if !streaming {
		return latency
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return latency + w.latency[host]
}

// replicationLink is a connection to a node, which delays what the node sends. It is streaming once it has carried a PSYNC. One
// goroutine may read while another writes.
type replicationLink struct {
	primary net.Conn                           // immutable
	latency func(streaming bool) time.Duration // immutable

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
			left := l.latency(l.streaming.Load()) - time.Since(first.sent)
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
		direct := len(l.inTransit) == 0 && !l.streaming.Load() && l.latency(false) == 0
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil || direct:
			return n, err
		default:
			l.inTransit = append(l.inTransit, segment{time.Now(), bytes.Clone(p[:n])})
		}
	}
}
