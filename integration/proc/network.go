package proc

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Network carries the traffic between cluster nodes through proxies, so that a test can partition them without privileges.
// A partition holds bytes back and closes no connection. The test's own clients reach all nodes. It is safe for concurrent use.
type Network struct {
	t         testing.TB
	prefix    string       // of the nodes' loopback addresses
	delay     atomic.Int64 // see Delay
	roundTrip atomic.Int64 // see DelayReplies

	mu       sync.Mutex
	healed   *sync.Cond
	isolated map[string]bool          // guarded by mu: has an entry for the host of every node
	latency  map[string]time.Duration // guarded by mu: by the replica's host; see DelayReplication
}

// NewNetwork returns a network without nodes. It ends with the test.
func NewNetwork(t testing.TB) *Network {
	w := &Network{t: t, prefix: fmt.Sprintf("127.%d.%d.", 1+rand.IntN(254), rand.IntN(255)), isolated: map[string]bool{}}
	w.latency = map[string]time.Duration{}
	w.healed = sync.NewCond(&w.mu)
	t.Cleanup(w.Heal)
	return w
}

// Attach gives a node its own host, and returns the address of its proxy, which the node announces. REQUIRES: n is not running.
func (w *Network) Attach(n *Node) (announced string) {
	w.mu.Lock()
	n.Host = w.prefix + strconv.Itoa(len(w.isolated)+1)
	w.isolated[n.Host] = false
	w.mu.Unlock()
	port := FreePort(w.t)
	n.Directives = append(n.Directives, Words("--cluster-announce-ip", n.Host, "--cluster-announce-port", port, "--cluster-announce-bus-port", port+Bus)...)
	w.listen(n.Host, port, n.Port)
	w.listen(n.Host, port+Bus, n.Port+Bus)
	return net.JoinHostPort(n.Host, strconv.Itoa(port))
}

// Isolate separates the nodes from all others. Isolated nodes still reach each other.
func (w *Network) Isolate(nodes ...*Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range nodes {
		w.isolated[n.Host] = true
	}
	w.healed.Broadcast()
}

// Heal ends the partition.
func (w *Network) Heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for host := range w.isolated {
		w.isolated[host] = false
	}
	w.healed.Broadcast()
}

// Delay holds back each message between nodes for a random time of less than limit.
func (w *Network) Delay(limit time.Duration) { w.delay.Store(int64(limit)) }

func (w *Network) listen(host string, outer, inner int) {
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(outer)))
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go w.forward(in, host, inner)
		}
	}()
}

func (w *Network) forward(in net.Conn, host string, port int) {
	defer in.Close()
	source, _, _ := net.SplitHostPort(in.RemoteAddr().String())
	var dialer net.Dialer
	fromNode := w.awaitPath(source, host)
	if fromNode {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)} // the node must see its peer's address
	}
	out, err := dialer.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return
	}
	defer out.Close()
	done := make(chan struct{}, 2)
	pipe := func(to io.Writer, from io.Reader) {
		defer func() { done <- struct{}{} }()
		buffer := make([]byte, 32<<10)
		for {
			n, readErr := from.Read(buffer)
			if limit := w.delay.Load(); limit > 0 && fromNode {
				time.Sleep(time.Duration(rand.Int64N(limit)))
			}
			w.awaitPath(source, host)
			if _, err := to.Write(buffer[:n]); err != nil || readErr != nil {
				return
			}
		}
	}
	link := &replicationLink{primary: out, latency: func(streaming bool) time.Duration { return w.latencyOf(source, streaming) }}
	go pipe(link, in)
	go pipe(in, link)
	<-done
}

// awaitPath waits until no partition separates two hosts.
func (w *Network) awaitPath(source, target string) (fromNode bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, fromNode = w.isolated[source]
	for fromNode && w.isolated[source] != w.isolated[target] {
		w.healed.Wait()
	}
	return fromNode
}
