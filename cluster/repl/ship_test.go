package repl

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/journal"
)

// shippingEngine is a primary whose appenders call Ship, with one online replica, and that one's end of the connection.
func shippingEngine(t *testing.T, opts ...nodeOption) (*Engine, net.Conn) {
	t.Helper()
	o := DefaultOptions()
	for _, f := range opts {
		f(&o)
	}
	e, err := New(Deps{Listen: func(Event) {}, Rand: rand.Reader, Now: wallMs, Storage: new(testStorage), Shipped: true}, o)
	require.NoError(t, err)
	e.Attach(testDispatcher{}, nothing{})
	e.Stream.EnableBacklog("")
	ours, theirs := tcpPair(t)
	admitOnline(t, e, ours)
	t.Cleanup(func() { theirs.Close(); e.Close() })
	return e, theirs
}

func tcpPair(t *testing.T) (ours, theirs net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	theirs, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	ours, err = l.Accept()
	require.NoError(t, err)
	return ours, theirs
}

// admitOnline makes a replica of a connection's other end that has all there is.
func admitOnline(t *testing.T, e *Engine, ours net.Conn) *Replica {
	t.Helper()
	h, end := e.Stream.History()
	c, _, why := e.Stream.Resume(h.ID, end)
	require.Empty(t, why)
	return e.asPrimary.admit(ours, nil, nil, handshake{}, false, c, "")
}

// Several loops append and ship at the same time, to a replica that does not read at first: its socket fills, its
// goroutine takes over and gives the work back, and every byte arrives once, in order, without anybody shipping again.
func TestEveryByteIsShippedOnceInOrder(t *testing.T) {
	e, theirs := shippingEngine(t)
	const loops, each = 4, 3000
	filler := string(make([]byte, 1000))
	var running sync.WaitGroup
	appended := make(chan struct{})
	for w := range loops {
		running.Add(1)
		go func() {
			defer running.Done()
			for i := range each {
				if i == each/2 {
					<-appended // a quiet moment: some find the replica idle again
				}
				e.Stream.Append(effects(0, []string{"SET", fmt.Sprint("k", w), fmt.Sprint(i), filler}))
				if i%3 > 0 {
					e.Ship()
				}
			}
			e.Ship()
		}()
	}
	require.NoError(t, theirs.SetReadDeadline(time.Now().Add(time.Minute)))
	next := map[string]int{}
	var p resp.Parser
	var buf []byte
	chunk := make([]byte, 100<<10)
	for got, woken := 0, false; got < loops*each; {
		n, err := theirs.Read(chunk)
		require.NoError(t, err, "%d of %d commands came", got, loops*each)
		buf = append(buf, chunk[:n]...)
		for {
			args, n, bad := p.Next(buf, nil, resp.Limits{MaxBulk: 1 << 20})
			require.Empty(t, bad)
			if n == 0 {
				break
			}
			buf = buf[n:]
			if string(args[0]) != "SET" {
				continue
			}
			key := string(args[1])
			require.Equal(t, fmt.Sprint(next[key]), string(args[2]), key)
			next[key]++
			got++
		}
		if !woken && got > loops*each/4 {
			woken = true
			close(appended)
		}
	}
	running.Wait()
}

// One write larger than the limit of a replica's lag is no reason to drop one that reads, and its like are one for one
// that does not.
func TestOnlyWhoDoesNotReadLags(t *testing.T) {
	e, theirs := shippingEngine(t, func(o *Options) { o.HardLimit, o.BacklogBytes = 32<<10, journal.MinBacklogBytes })
	e.Start()
	large := effects(0, []string{"SET", "k", string(make([]byte, 256<<10))})
	write := func() int64 {
		before := e.Stream.Offset()
		e.Stream.Append(large)
		e.Ship()
		return e.Stream.Offset() - before
	}
	require.NoError(t, theirs.SetReadDeadline(time.Now().Add(time.Minute)))
	for range 200 {
		_, err := io.CopyN(io.Discard, theirs, write())
		require.NoError(t, err)
	}
	require.Zero(t, e.Counters.OutputLimit.Load())
	for i := 0; e.asPrimary.online.Load() != nil; i++ {
		require.Less(t, i, 1000, "nobody has read 256 MB")
		write()
	}
	require.EqualValues(t, 1, e.Counters.OutputLimit.Load())
}

// What loops cannot write to themselves, as with TLS, the replica's goroutine does, and it rests when there is nothing.
func TestAConnectionThatLoopsCannotWriteTo(t *testing.T) {
	e, _ := shippingEngine(t)
	ours, theirs := tcpPair(t)
	defer theirs.Close()
	r := admitOnline(t, e, struct{ net.Conn }{ours})
	require.NoError(t, theirs.SetReadDeadline(time.Now().Add(time.Minute)))
	for range 100 {
		before := e.Stream.Offset()
		e.Stream.Append(effects(0, []string{"SET", "k", "v"}))
		e.Ship()
		_, err := io.CopyN(io.Discard, theirs, e.Stream.Offset()-before)
		require.NoError(t, err)
		require.Eventually(t, func() bool { return r.baton.state.Load() == batonFree }, time.Minute, time.Millisecond)
	}
}

// A replica that ends while loops ship to it is closed, and nobody is left holding its place in the stream.
func TestAReplicaMayEndWhileItIsSentTo(t *testing.T) {
	for range 20 {
		e, theirs := shippingEngine(t)
		var running sync.WaitGroup
		for range 3 {
			running.Add(1)
			go func() {
				defer running.Done()
				for range 300 {
					e.Stream.Append(effects(0, []string{"SET", "k", string(make([]byte, 1000))}))
					e.Ship()
				}
			}()
		}
		go io.CopyN(io.Discard, theirs, 50_000)
		e.asPrimary.dropAll("")
		running.Wait()
		require.Eventually(t, func() bool {
			return e.Stream.Cursors() == 0
		}, time.Minute, time.Millisecond)
		theirs.Close()
		e.Close()
	}
}

// repl-disable-tcp-nodelay is for the socket, also when TLS is between.
func TestBeneathTLS(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	require.Same(t, a, beneath(a))
	require.Same(t, a, beneath(tls.Server(a, &tls.Config{})))
}

// A loop sends what was there when it looked, and does not go on because others append: its clients wait.
func TestALoopShipsNoMoreThanThereWas(t *testing.T) {
	e, theirs := shippingEngine(t)
	go io.Copy(io.Discard, theirs)
	r := e.asPrimary.replicas[0]
	append1 := func() int64 {
		return e.Stream.Append(effects(0, []string{"SET", "k", string(make([]byte, 2*(256<<10)))}))
	}
	end := append1()
	e.Ship()
	require.Eventually(t, func() bool { return r.sent.Load() == end && r.baton.take() }, time.Minute, time.Millisecond)
	end = append1()
	all := append1()
	for !r.shipSome(end) { // the socket may be full for a moment
		time.Sleep(time.Millisecond)
	}
	require.GreaterOrEqual(t, r.sent.Load(), end)
	require.Less(t, r.sent.Load(), all)
	r.goOn <- struct{}{} // its goroutine has the baton now, and sends the rest
	require.Eventually(t, func() bool { return r.sent.Load() == all }, time.Minute, time.Millisecond)
}

// The connection ends after the replica has received bytes of a write that has not returned.
func TestReplicaIsRecognizedByBytesOfAnUnfinishedWrite(t *testing.T) {
	e, _ := shippingEngine(t, withTail)
	ours, theirs := net.Pipe()
	h, end := e.Stream.History()
	c, _, err := e.Stream.Resume(h.ID, end)
	require.NoError(t, err)
	had := e.Stream.Offset() + 1
	r := e.asPrimary.admit(ours, nil, nil, handshake{port: 1}, false, c, "")
	e.Stream.Append(effects(0, []string{"SET", "k", "v"}))
	e.Ship()
	_, err = theirs.Read(make([]byte, 1))
	require.NoError(t, err)

	e.asPrimary.mu.Lock()
	defer e.asPrimary.mu.Unlock()
	e.asPrimary.dropLocked(r)
	require.Len(t, e.asPrimary.absent.list, 1)
	e.asPrimary.absent.welcome([]*Replica{{handshake: handshake{port: 2, had: &had}, arrived: wallMs()}})
	require.Empty(t, e.asPrimary.absent.list)
}
