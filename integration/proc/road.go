package proc

import (
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Road is a network between two servers that can be cut.
type Road struct {
	to string
	l  net.Listener

	running sync.WaitGroup
	rate    atomic.Int64 // see Limit
	delay   atomic.Int64 // see Delay

	mu     sync.Mutex
	closed bool       // guarded by mu: nothing gets through
	over   bool       // guarded by mu: the test has ended
	conns  []net.Conn // guarded by mu: both ends of what gets through
}

// NewRoad returns an open road to an address. It ends with the test.
func NewRoad(t testing.TB, to string) *Road {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &Road{to: to, l: l}
	r.running.Add(1)
	go func() {
		defer r.running.Done()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			r.enter(c)
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		r.mu.Lock()
		r.over = true
		r.cutLocked()
		r.mu.Unlock()
		r.running.Wait()
	})
	return r
}

// enter takes a connection, and closes it where nothing gets through.
func (r *Road) enter(c net.Conn) {
	d, err := net.Dial("tcp", r.to)
	if err != nil {
		_ = c.Close()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.over {
		_ = c.Close()
		_ = d.Close()
		return
	}
	r.conns = append(r.conns, c, d)
	for _, way := range [][2]net.Conn{{c, d}, {d, c}} {
		r.running.Add(1)
		go func() {
			defer r.running.Done()
			_, _ = io.Copy(way[0], r.limited(delayedReader{way[1], r})) // it ends when either end is closed
			_ = c.Close()
			_ = d.Close()
		}()
	}
}

// Limit sets the speed of each direction of new connections, in bytes per second; 0 is no limit.
func (r *Road) Limit(rate int) { r.rate.Store(int64(rate)) }

// Delay holds back each read of all connections for d, in both directions.
func (r *Road) Delay(d time.Duration) { r.delay.Store(int64(d)) }

type delayedReader struct {
	from io.Reader
	road *Road
}

func (d delayedReader) Read(p []byte) (int, error) {
	n, err := d.from.Read(p)
	time.Sleep(time.Duration(d.road.delay.Load()))
	return n, err
}

func (r *Road) limited(from io.Reader) io.Reader {
	if rate := r.rate.Load(); rate > 0 {
		return &slowReader{from: from, rate: rate}
	}
	return from
}

type slowReader struct {
	from io.Reader
	rate int64
	due  time.Time // when the bytes read so far have been paid for
}

func (s *slowReader) Read(p []byte) (int, error) {
	const burst = 20 * time.Millisecond // makes up for sleeps that last too long
	n, err := s.from.Read(p)
	if earliest := time.Now().Add(-burst); s.due.Before(earliest) {
		s.due = earliest
	}
	s.due = s.due.Add(time.Duration(int64(n) * int64(time.Second) / s.rate))
	time.Sleep(time.Until(s.due))
	return n, err
}

// Port and Addr are where it begins.
func (r *Road) Port() int    { return r.l.Addr().(*net.TCPAddr).Port }
func (r *Road) Addr() string { return "127.0.0.1:" + strconv.Itoa(r.Port()) }

// Cut ends every connection; new ones get through.
func (r *Road) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cutLocked()
}

func (r *Road) cutLocked() {
	for _, c := range r.conns {
		_ = c.Close()
	}
	r.conns = nil
}

// Close is Cut, and nothing gets through until Open.
func (r *Road) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.cutLocked()
}

// Open ends Close.
func (r *Road) Open() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = false
}
