package server

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// testLoan clears its bytes when it is returned.
type testLoan struct {
	b    []byte
	open *atomic.Int64
}

func (l testLoan) Return() {
	clear(l.b)
	l.open.Add(-1)
}

// pattern returns n bytes that depend on their position and on n.
func pattern(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(b)
	return b
}

// lender answers "LEND n" with n borrowed bytes, "PUSH n" with a push of n bytes and "HOLD" with a held reply. It counts the
// open loans.
func lender(open *atomic.Int64) *toy {
	h := newToy()
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		n, _ := strconv.Atoi(string(argv[len(argv)-1]))
		switch b := pattern(n); string(argv[0]) {
		case "LEND":
			if !c.Out.Borrows(n) {
				c.Out.Bulk(b)
				break
			}
			open.Add(1)
			c.Out.BulkBorrowed(b, testLoan{b, open})
		case "PUSH":
			for ; len(b) > 0; b = b[min(len(b), 100):] {
				c.PushFrom(c.Loop(), b[:min(len(b), 100)])
			}
		case "HOLD":
			c.HoldUntil(1, false)
		case "DROP":
			c.Close(nil)
		default:
			return false
		}
		return true
	}
	return h
}

func TestBorrowedRepliesAndPushesReachASlowClient(t *testing.T) {
	for seed := range uint64(4) {
		var open atomic.Int64
		s := serve(t, lender(&open), nil)
		c := dial(t, s)
		r := rand.New(rand.NewPCG(seed, 0))
		var requests string
		var want resp.Writer
		const commands = 150
		for i := range commands {
			n := 1 + r.IntN(1<<(10+r.IntN(12)))
			switch {
			case i == commands/2 && seed%2 == 0:
				requests += "HOLD\r\n"
			case r.IntN(4) == 0:
				requests += request("PUSH", strconv.Itoa(n))
				want.Raw(pattern(n))
			default:
				requests += request("LEND", strconv.Itoa(n))
				want.Bulk(pattern(n))
			}
		}
		c.send(requests + "SET done 1\r\n")
		want.OK()
		h := s.handler.(*toy)
		eventually(t, "executed", func() bool {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.data["done"] != nil
		})
		s.Release(1)
		got := make([]byte, want.Len())
		_, err := io.ReadFull(c.r, got)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want.Bytes(), got))
		eventually(t, "nothing counted", func() bool { return s.Conns()[0].outBytes.Load()|s.Conns()[0].outMem.Load() == 0 })
		eventually(t, "loans returned", func() bool { return open.Load() == 0 })
	}
}

func TestClosingReturnsLoans(t *testing.T) {
	for _, limit := range []int64{0, 30000} {
		var open atomic.Int64
		h := lender(&open)
		s := serve(t, h, func(o *Options) { o.Settings.Output[ClassNormal].Hard = limit })
		c := dial(t, s)
		c.send("LEND 20000\r\nLEND 20000\r\nLEND 90000\r\nDROP\r\n")
		c.expectEnd()
		ticks := h.ticks.Load()
		eventually(t, "a later round", func() bool { return h.ticks.Load() > ticks })
		eventually(t, "loans returned", func() bool { return open.Load() == 0 })
	}
}

// A paused read is retried by Conn.Do, so its reply can still be borrowed when Doubt discards it.
func TestDoubtReturnsLoans(t *testing.T) {
	var open atomic.Int64
	h := lender(&open)
	s := serve(t, h, nil)
	c := dial(t, s)
	c.send("PING\r\n")
	c.expect("+PONG\r\n")
	conn := s.Conns()[0]
	conn.loop.Post(func() { // posting from the loop puts both functions into one round
		conn.Do(func() {
			h.onCmd(conn, [][]byte{[]byte("LEND"), []byte("20000")})
			conn.HoldUntil(1, false)
		})
		conn.loop.Post(func() { conn.loop.doubt() })
	})
	c.expect(inDoubt)
	ticks := h.ticks.Load()
	eventually(t, "a later round", func() bool { return h.ticks.Load() > ticks })
	eventually(t, "loans returned", func() bool { return open.Load() == 0 })
}
