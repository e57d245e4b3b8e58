package journal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// tailFixture is a journal whose byte at each position is known, with a tail that records only its range.
type tailFixture struct {
	*Stream
	t        *testing.T
	pattern  []byte
	from, to int64
	stored   int64
}

const patternPeriod = 1<<20 + 7

func newTailFixture(t *testing.T) *tailFixture {
	p := make([]byte, patternPeriod)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	f := &tailFixture{Stream: New("a", 1<<20, 0, true), t: t, pattern: slices.Repeat(p, 2)}
	f.EnableBacklog("")
	f.OffloadConnected(true)
	return f
}

func (f *tailFixture) bytesAt(pos int64, n int) []byte { return f.pattern[pos%patternPeriod:][:n] }

func (f *tailFixture) add(n int) {
	for ; n > 0; n -= 100_000 {
		f.AppendRaw(f.bytesAt(f.Offset(), min(n, 100_000)), nil, 0)
	}
}

func (f *tailFixture) open(pos int64) *Cursor {
	c, _, err := f.Resume("a", pos)
	require.NoError(f.t, err)
	return c
}

func (f *tailFixture) offload() {
	for {
		from, to, due := f.TrimTail()
		require.True(f.t, from == to || f.from <= from && to == f.to, "the tail claims bytes that were not stored")
		f.from, f.to = from, to
		if !due {
			return
		}
		require.NoError(f.t, f.Offload(func(at int64, parts [][]byte) error {
			if at != f.to {
				f.from, f.to = at, at
			}
			f.add(70_000) // appends continue during a write
			for _, p := range parts {
				require.True(f.t, bytes.Equal(f.bytesAt(f.to, len(p)), p))
				f.to, f.stored = f.to+int64(len(p)), f.stored+int64(len(p))
			}
			return nil
		}))
	}
}

func (f *tailFixture) read(c *Cursor, n int) {
	for n > 0 && c.Pos() < f.Offset() {
		p, ok := c.Next()
		size := min(n, len(p))
		if pos, inTail := c.InTail(); inTail {
			require.True(f.t, f.from <= pos && pos < f.to)
			size = min(n, int(f.to-pos), tailBatch)
		} else {
			require.True(f.t, ok && bytes.Equal(f.bytesAt(pos, len(p)), p))
		}
		c.Advance(size)
		n -= size
	}
}

func TestTailAgainstModel(t *testing.T) {
	for seed := range uint64(4) {
		rnd, f := rand.New(rand.NewPCG(seed, 2)), newTailFixture(t)
		var readers [3]struct {
			c     *Cursor
			h     *Hold
			acked int64
		}
		for i := range readers {
			readers[i].h = f.HoldBacklog()
		}
		for range 150 {
			f.add(rnd.IntN(3 << 20))
			f.offload()
			require.Less(t, f.HeldBytes(), int64(connectedSlack+3<<20))
			switch r := &readers[rnd.IntN(len(readers))]; {
			case r.c == nil:
				r.c = f.open(r.acked)
				r.h.Release()
				r.h = r.c.Hold()
			case rnd.IntN(4) == 0:
				r.h.Detach()
				r.c.Close()
				r.c = nil
			default:
				f.read(r.c, rnd.IntN(14<<20))
				r.acked = max(r.acked, r.c.Pos()-rnd.Int64N(4<<20))
				r.h.Ack(r.acked)
			}
		}
		for _, r := range readers {
			r.h.Release()
			if r.c != nil {
				r.c.Close()
			}
		}
		f.offload()
		require.NotZero(t, f.stored)
		require.Equal(t, f.from, f.to)
		require.Less(t, f.HeldBytes(), int64(2<<20))
	}
}

func TestReaderThatKeepsUpNeedsNoTail(t *testing.T) {
	f := newTailFixture(t)
	c := f.open(0)
	c.Hold() // it never acknowledges
	for range 60 {
		f.add(1 << 20)
		f.read(c, 1<<20)
	}
	f.PollTail()
	require.Empty(t, f.TailSignals())
}

func TestBytesBeingSentSurviveTheMoveToTheTail(t *testing.T) {
	f := newTailFixture(t)
	c := f.open(0)
	f.add(40 << 20)
	p, _ := c.Next()
	f.offload()
	f.add(4 << 20)
	require.True(t, bytes.Equal(f.bytesAt(0, len(p)), p))

	cause := errors.New("damaged")
	f.DropTail(cause)
	require.ErrorIs(t, c.Err(), cause)
	_, _, err := f.Resume("a", 0)
	require.ErrorIs(t, err, ErrNotInBacklog)
}

func TestStalledTailEndsAHoldButOneLargeWriteDoesNot(t *testing.T) {
	f := newTailFixture(t)
	h := f.HoldBacklog()
	f.AppendRaw(make([]byte, maxHoldQueue+4<<20), nil, 0)
	f.add(2 << 20)
	require.NoError(t, f.Offload(func(int64, [][]byte) error {
		require.NoError(t, h.Err())
		f.add(maxHoldQueue + 2<<20)
		require.ErrorIs(t, h.Err(), errSlowTail)
		require.Less(t, f.HeldBytes(), int64(2<<20), "the write that hangs keeps no later block")
		return nil
	}))
	from, to, _ := f.TrimTail()
	require.Equal(t, from, to)
}

func TestTailDoesNotOutliveItsHistory(t *testing.T) {
	for _, change := range []func(*Stream){
		func(s *Stream) { s.Reset(History{ID: "a"}, 100, true) },
		func(s *Stream) { s.ReplaceHistory(History{ID: "a"}, true) },
		func(s *Stream) { s.DropBacklog("a") },
	} {
		f := newTailFixture(t)
		h := f.HoldBacklog()
		f.add(4 << 20)
		require.NoError(t, f.Offload(func(int64, [][]byte) error { change(f.Stream); return nil }))
		require.ErrorIs(t, h.Err(), errHistoryChanged)
		from, to, due := f.TrimTail()
		require.True(t, from == to && !due)
	}
}
