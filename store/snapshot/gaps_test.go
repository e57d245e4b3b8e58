package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// sinkFunc is a destination.
type sinkFunc func(p []byte) (int, error)

func (f sinkFunc) Write(p []byte) (int, error) { return f(p) }

// pour reads a snapshot of src in gaps: each of its entries is a line that dst gets. each, which may be nil, is called behind every
// entry.
func pour(src *Source, ctx context.Context, dst io.Writer, each func(in *Stream)) error {
	sp, err := src.Begin(ForSave, nowMs, Options{Lockstep: true}, nil)
	if err != nil {
		return err
	}
	return pourOf(sp, ctx, dst, each)
}

// pourOf is pour of a snapshot that has begun.
func pourOf(sp *Snapshot, ctx context.Context, dst io.Writer, each func(in *Stream)) error {
	return sp.Read(ctx, true, func(in *Stream) (err error) {
		passed := in.Write(ctx, dst, func(out io.Writer) {
			for {
				var b *Batch
				if b, err = in.Next(ctx); errors.Is(err, io.EOF) {
					err = nil
					return
				}
				if err != nil {
					return
				}
				for img := range b.All() {
					if _, err = fmt.Fprintf(out, "%d/%s %s\n", img.DB, img.Key, textOf(img)); err != nil {
						return
					}
					if each != nil {
						each(in)
					}
					in.Rest()
				}
			}
		})
		if err == nil {
			err = passed
		}
		return err
	})
}

// An event loop fills its gaps while it changes what was not walked yet: what comes out is the state at the cut.
func TestLoopsFillTheirGaps(t *testing.T) {
	s := newStore(t)
	src := NewSource(s)
	fill(s, 20000)
	var want state
	all(s, func(txn *store.Txn) { want = stateOf(txn) })
	var out bytes.Buffer
	ended := startPour(t, src, context.Background(), &out, nil)
	for n := 0; ; n++ {
		select {
		case err := <-ended:
			require.NoError(t, err)
			require.False(t, src.Gaps.Fill(), "nothing is left")
			require.Equal(t, len(want), bytes.Count(out.Bytes(), []byte("\n")))
			for key, val := range want {
				line := fmt.Sprintf("%s %s\n", key, val[:bytes.LastIndexByte([]byte(val), '@')])
				require.Contains(t, out.String(), line)
				if n++; n%100 == 0 {
					return // the text is long: some will do
				}
			}
			return
		default:
			set(s, 0, fmt.Sprint("key:", n%40000), "new", store.NoExpire)
			src.Gaps.Fill()
		}
	}
}

// startPour makes the cut, and then continues like pour in the background.
func startPour(t *testing.T, src *Source, ctx context.Context, dst io.Writer, each func(in *Stream)) <-chan error {
	sp, err := src.Begin(ForSave, nowMs, Options{Lockstep: true}, nil)
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- pourOf(sp, ctx, dst, each) }()
	return ended
}

// Whoever fills gaps waits neither for a slow destination, nor for what is done aside.
func TestGapsAreNeverLong(t *testing.T) {
	s := newStore(t)
	src := NewSource(s)
	fill(s, 20000)
	for name, slow := range map[string]func(release <-chan struct{}) (io.Writer, func(*Stream)){
		"the destination is slow": func(release <-chan struct{}) (io.Writer, func(*Stream)) {
			return sinkFunc(func(p []byte) (int, error) { <-release; return len(p), nil }), nil
		},
		"something is done aside": func(release <-chan struct{}) (io.Writer, func(*Stream)) {
			return io.Discard, func(in *Stream) { in.Aside(func() { <-release }) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			release := make(chan struct{})
			dst, each := slow(release)
			ended := startPour(t, src, context.Background(), dst, each)
			for range 50000 { // would hang if it waited: release is still open
				src.Gaps.Fill()
			}
			close(release)
			require.NoError(t, <-ended, "goes on without us")
		})
	}
}

func TestGapsEndEarly(t *testing.T) {
	s := newStore(t)
	src := NewSource(s)
	fill(s, 20000)
	mine := errors.New("mine")
	t.Run("the destination fails", func(t *testing.T) {
		require.ErrorIs(t, pour(src, context.Background(), sinkFunc(func([]byte) (int, error) { return 0, mine }), nil), mine)
	})
	t.Run("the last write fails", func(t *testing.T) {
		left := 0
		require.NoError(t, pour(src, context.Background(), sinkFunc(func(p []byte) (int, error) { left++; return len(p), nil }), nil))
		require.ErrorIs(t, pour(src, context.Background(), sinkFunc(func(p []byte) (int, error) {
			if left--; left == 0 {
				return 0, mine
			}
			return len(p), nil
		}), nil), mine)
	})
	t.Run("it is cancelled by a loop, which waits for the end", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(context.Background())
		aside := make(chan struct{})
		ended := startPour(t, src, ctx, io.Discard, func(in *Stream) { in.Aside(func() { <-aside }) })
		src.Gaps.Fill()
		cancel(mine)
		close(aside)
		require.ErrorIs(t, <-ended, mine)
	})
}

// Whoever fills gaps waits neither for who has a stripe, be it a script that ends never, nor for a large value to be copied.
func TestGapsDoNotWaitForStripes(t *testing.T) {
	s := newStore(t)
	src := NewSource(s)
	fill(s, 2000)
	set(s, 0, "large", strings.Repeat("x", 10*holdBytes), store.NoExpire)
	sp, err := src.Begin(ForSave, nowMs, Options{Lockstep: true}, nil)
	require.NoError(t, err)
	var held store.Txn
	held.Begin(s, nowMs, 100)
	var out bytes.Buffer
	ended := make(chan error, 1)
	go func() { ended <- pourOf(sp, context.Background(), &out, nil) }()
	for range 50000 {
		src.Gaps.Fill()
	}
	held.End()
	require.NoError(t, <-ended)
	require.Equal(t, 2000+400+1, bytes.Count(out.Bytes(), []byte("\n")), "each key once")
}
