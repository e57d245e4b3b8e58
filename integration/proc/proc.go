// Package proc is the harness for tests that run real processes.
//
// A Process is any program. A Node is a server that a test starts, stops, kills, restarts and sends
// commands to, and a Cluster is a set of nodes. Binary is the sextant under test, and Await waits for a
// state for at most Patience. The package also hands out ports, builds the previous release, finds Redis and
// Valkey, and provides a TCP proxy that can be cut (Road), partitions and slow replication (Network),
// slow disks (SlowDisks) and a network namespace (Isolated).
//
// It knows the server only through its command line and its replies. Helpers that concern one subject
// belong to the tests of that subject.
//
// # Concurrency
//
// Parallel tests may ask for ports. A Process, a Node and a Cluster belong to the goroutine of their test.
// Output and Road are safe for concurrent use.
package proc

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Bus is how far above a client's port the port of the cluster bus is.
const Bus = 10000

// The range of client ports does not overlap their bus ports, and both lie below the ephemeral ports.
const (
	firstPort = 16000
	portCount = 5000
)

// FreePorts returns n ports that are free, and so are the ones Bus above. They are given to nobody else until the test ends,
// nor to the tests of other processes.
func FreePorts(t testing.TB, n int) (ports []int) {
	t.Helper()
	for range n {
		ports = append(ports, FreeRow(t, 1))
	}
	return ports
}

// FreeRow returns the first of n ports in a row as those of FreePorts.
func FreeRow(t testing.TB, n int) int {
	t.Helper()
	for range 10000 {
		if p := firstPort + rand.IntN(portCount-n+1); takeRow(t, p, n) {
			return p
		}
	}
	t.Fatalf("no %d ports in a row are free", n)
	return 0
}

// takeRow takes the n ports from p on, if all are free.
func takeRow(t testing.TB, p, n int) bool {
	var claims []io.Closer
	for q := p; q < p+n; q++ {
		c, err := claim(q)
		if err == nil {
			claims = append(claims, c)
		}
		if err != nil || !free(q) || !free(q+Bus) {
			for _, c := range claims {
				_ = c.Close()
			}
			return false
		}
	}
	t.Cleanup(func() {
		for _, c := range claims {
			_ = c.Close()
		}
	})
	return true
}

// claim keeps others from a port before anybody listens at it, and while a server is started again: who has the UDP port of
// the same number has it, whatever process he is in.
func claim(port int) (io.Closer, error) {
	return net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(port))
}

// FreePort is one of FreePorts.
func FreePort(t testing.TB) int {
	t.Helper()
	return FreePorts(t, 1)[0]
}

func free(port int) bool {
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	_ = l.Close()
	return true
}

// Output is what a process prints; it may be read meanwhile.
type Output struct {
	mu sync.Mutex
	b  bytes.Buffer // guarded by mu
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// Tail is the last lines of s.
func Tail(s string, lines int) string {
	all := strings.Split(strings.TrimRight(s, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
