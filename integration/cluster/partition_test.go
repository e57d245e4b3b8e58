package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// split is a grid whose nodes have addresses of their own (127.x.y.1, .2, …) and reach each
// other, for bus and replication alike, only through gates that can be closed: then bytes stand
// still and nobody is told, as when a switch dies. The test's own clients always get through.
type split struct {
	*grid
	hosts []string
	gates []int        // the client ports that nodes announce
	delay atomic.Int64 // the longest random delay of a message between nodes, in nanoseconds

	mu   sync.Mutex
	open *sync.Cond
	side []int // guarded by mu: nodes of different sides do not hear each other
}

func newSplit(t testing.TB, n int, directives ...string) *split {
	s := &split{grid: newGrid(t, 0, directives...), side: make([]int, n), gates: proc.FreePorts(t, n)}
	s.open = sync.NewCond(&s.mu)
	prefix := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(254), rand.IntN(255))
	args := []string{"create", "--replicas", "1", "--yes"}
	for i := range n { // before any gate opens: gates look at them from their own goroutines
		s.hosts = append(s.hosts, prefix+strconv.Itoa(i+1))
	}
	for i, host := range s.hosts {
		gate := s.gates[i]
		p := s.NewNode("--enable-debug-command", "yes", "--cluster-announce-ip", host,
			"--cluster-announce-port", strconv.Itoa(gate), "--cluster-announce-bus-port", strconv.Itoa(gate+proc.Bus))
		p.Host = host
		s.gate(i, gate, p.Port)
		s.gate(i, gate+proc.Bus, p.Port+proc.Bus)
		p.Start()
		args = append(args, host+":"+strconv.Itoa(gate))
	}
	t.Cleanup(s.heal)
	s.Tool(args...)
	s.AwaitReady()
	return s
}

// gate lets connections to a port of node i through, as long as both ends are on one side.
func (s *split) gate(i, outer, inner int) {
	l, err := net.Listen("tcp", net.JoinHostPort(s.hosts[i], strconv.Itoa(outer)))
	require.NoError(s.T, err)
	s.T.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go s.carry(in, i, inner)
		}
	}()
}

func (s *split) carry(in net.Conn, i, port int) {
	defer in.Close()
	from, _, _ := net.SplitHostPort(in.RemoteAddr().String())
	j := -1
	for k, h := range s.hosts {
		if h == from {
			j = k
		}
	}
	s.await(i, j)
	d := net.Dialer{}
	if j >= 0 {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from)} // the node must see who calls
	}
	out, err := d.Dial("tcp", net.JoinHostPort(s.hosts[i], strconv.Itoa(port)))
	if err != nil {
		return
	}
	defer out.Close()
	done := make(chan struct{}, 2)
	pipe := func(to, from net.Conn) {
		defer func() { done <- struct{}{} }()
		b := make([]byte, 32<<10)
		for {
			n, err := from.Read(b)
			if most := s.delay.Load(); most > 0 && j >= 0 {
				time.Sleep(time.Duration(rand.Int64N(most)))
			}
			s.await(i, j)
			if n > 0 {
				if _, err := to.Write(b[:n]); err != nil {
					return
				}
			}
			if err != nil {
				return
			}
		}
	}
	go pipe(out, in)
	go pipe(in, out)
	<-done
}

// await waits until i and j hear each other; j < 0 is not a node.
func (s *split) await(i, j int) {
	s.mu.Lock()
	for j >= 0 && s.side[i] != s.side[j] {
		s.open.Wait()
	}
	s.mu.Unlock()
}

// isolate puts nodes on a side of their own.
func (s *split) isolate(nodes ...int) {
	s.mu.Lock()
	for _, i := range nodes {
		s.side[i] = 1
	}
	s.mu.Unlock()
}

func (s *split) heal() {
	s.mu.Lock()
	clear(s.side)
	s.mu.Unlock()
	s.open.Broadcast()
}

// A primary cut off from the others stops serving within the node timeout; its replica takes
// over; what the old primary had accepted before may be lost (contract S3), what anyone accepts
// afterwards is not, and nothing is accepted twice over.
func TestMinorityStopsServing(t *testing.T) {
	t.Parallel()
	s := newSplit(t, 6, "--cluster-node-timeout", "2000")
	old, heir := s.Nodes[0], s.Nodes[3]
	key := ownedKey(t, old)
	require.Equal(t, "OK", old.Do("SET", key, "before"))

	s.isolate(0)
	cut := time.Now()
	// A client on the minority side writes on and on.
	c := dial(old)
	defer c.Close()
	var last time.Time
	refused := ""
	for refused == "" {
		asked := time.Now()
		if err := c.Set(context.Background(), key, "minority", 0).Err(); err != nil {
			refused = err.Error()
		} else {
			last = asked
		}
		require.Less(t, time.Since(cut), 10*time.Second, "the minority goes on serving")
		time.Sleep(time.Millisecond)
	}
	assert.True(t, strings.HasPrefix(refused, "CLUSTERDOWN"), refused)
	assert.Less(t, last.Sub(cut), 2000*time.Millisecond, "the lease is over within the node timeout")
	taken := probeUntilServed(t, heir, key, cut)
	fmt.Printf("  minority served for %v after the cut, the majority again after %v\n", last.Sub(cut).Round(time.Millisecond), taken.Round(time.Millisecond))
	assert.Greater(t, cut.Add(taken), last, "never two at once")

	// Now nothing may be accepted by the minority any more, whatever is asked of it.
	for range 50 {
		assert.True(t, strings.HasPrefix(old.Do("SET", key, "late"), "-CLUSTERDOWN"))
		assert.True(t, strings.HasPrefix(old.Do("GET", key), "-CLUSTERDOWN"), "nor read")
	}
	require.Equal(t, "OK", heir.Do("SET", key, "majority"))
	s.heal()
	old.Await("returned as replica of its heir", func() bool {
		return old.Info("role") == "slave" && old.Info("master_host") == s.hosts[3] && old.Info("master_link_status") == "up"
	})
	assert.Equal(t, "majority", heir.Do("GET", key))
	old.Await("equal data", func() bool {
		d := heir.Do("DEBUG", "DIGEST")
		return len(d) == 40 && d == old.Do("DEBUG", "DIGEST")
	})

	// Two of three voters cut off together: the third alone must not serve either, nor elect.
	s.isolate(1, 4, 2, 5)
	other := s.Nodes[3]
	other.Await("one voter of three serves nothing", func() bool { return other.ClusterInfo("cluster_state") == "fail" })
	assert.True(t, strings.HasPrefix(other.Do("SET", key, "x"), "-CLUSTERDOWN"))
	s.heal()
	for _, n := range s.Nodes {
		n.Await("whole again", func() bool { return n.ClusterInfo("cluster_state") == "ok" })
	}
	require.Equal(t, "OK", heir.Do("SET", key, "again"))
}
