package snapshot

import (
	"context"
	"errors"
	"io"
)

// Stream is one reader of a Snapshot. One goroutine uses it.
type Stream struct {
	sp    *Snapshot
	queue chan *Batch   // closed by Run at its end
	left  chan struct{} // closed by Close

	// Owned by the reader.
	current *Batch   // what Next returned last
	yielder *yielder // of a background thread that reads; may be nil
	walks   bool     // Next walks, instead of waiting for Run
	whole   bool     // and has come to the end
}

// Stream joins a reader. It must come before Run.
func (sp *Snapshot) Stream() (*Stream, error) {
	sp.streams.Lock()
	defer sp.streams.Unlock()
	if sp.streams.started {
		return nil, ErrStarted
	}
	st := &Stream{sp: sp, queue: make(chan *Batch, queueBatches), left: make(chan struct{})}
	sp.streams.all = append(sp.streams.all, st)
	return st, nil
}

// Read walks the snapshot for one reader: it runs read beside the walk, or in turn with it (Options.Lockstep), and returns when both have ended. When read fails the
// snapshot is aborted. The error is read's, else the walk's. low is for the walk, as Go's, and makes both
// offer their CPUs between steps. REQUIRES: no Run before it.
func (sp *Snapshot) Read(ctx context.Context, low bool, read func(in *Stream) error) error {
	in, err := sp.Stream()
	if err != nil {
		return err
	}
	if sp.lockstep {
		return sp.readSelf(ctx, in, read)
	}
	if low {
		sp.yielder, in.yielder = newYielder(), newYielder()
	}
	walked := Go(low, func() error { return sp.Run(ctx) })
	if err = read(in); err != nil {
		sp.Abort(err)
	}
	in.Close()
	if walkErr := <-walked; err == nil {
		err = walkErr
	}
	return err
}

// readSelf is Read in lockstep. in is sp's only reader.
func (sp *Snapshot) readSelf(ctx context.Context, in *Stream, read func(in *Stream) error) error {
	sp.start()
	stop := context.AfterFunc(ctx, func() { sp.Abort(context.Cause(ctx)) })
	in.walks = true
	err := read(in)
	stop()
	in.Close()
	left := err
	if left == nil && !in.whole {
		left = ErrNoReader
	}
	if walkErr := sp.end(left); err == nil {
		err = walkErr
	}
	return err
}

// Write runs f, which reads the stream and writes to out what dst gets. In lockstep event loops do that in their gaps; so f calls
// Rest often, and does with Aside what takes long or waits. The error is dst's, as far as f has not seen it.
func (st *Stream) Write(ctx context.Context, dst io.Writer, f func(out io.Writer)) error {
	dst = progressWriter{dst, &st.sp.meter.progress}
	if !st.walks {
		f(dst)
		return nil
	}
	return st.sp.source.Gaps.run(ctx, dst, func(e *errand, out io.Writer) {
		st.sp.errand = e
		f(out)
		st.sp.errand = nil
	})
}

// Rest lets others go on, inside Write.
func (st *Stream) Rest() {
	st.sp.errand.rest()
	st.yielder.offer()
}

// Aside runs f, which may write to out.
func (st *Stream) Aside(f func()) { st.sp.errand.do(f) }

// Drop ends a snapshot that nobody reads.
func (sp *Snapshot) Drop(reason error) {
	sp.Abort(reason)
	_ = sp.Run(context.Background()) // returns reason
}

// Next returns the next batch, which is valid until the following call. The error is io.EOF
// when the reader has everything, else why the snapshot ended early, or ctx did.
func (st *Stream) Next(ctx context.Context) (*Batch, error) {
	st.giveBack()
	if err := st.sp.reason(); err != nil {
		return nil, err
	}
	if st.walks {
		return st.walk(ctx)
	}
	select {
	case b, ok := <-st.queue:
		if ok {
			st.current = b
			return b, nil
		}
		if err := st.sp.reason(); err != nil {
			return nil, err
		}
		return nil, io.EOF
	case <-st.sp.aborted:
		return nil, st.sp.abort.reason
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// walk is Next without Run.
func (st *Stream) walk(ctx context.Context) (*Batch, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	b, err := st.sp.next()
	if err != nil {
		st.whole = errors.Is(err, io.EOF)
		return nil, err
	}
	b.refs.Store(1)
	st.current = b
	return b, nil
}

// Close leaves. The snapshot goes on for its other readers. It may be called more than once.
func (st *Stream) Close() {
	st.giveBack()
	if st.hasLeft() {
		return
	}
	close(st.left)
	sp := st.sp
	sp.streams.Lock()
	for i, other := range sp.streams.all {
		if other == st {
			sp.streams.all = append(sp.streams.all[:i:i], sp.streams.all[i+1:]...)
			break
		}
	}
	sp.streams.Unlock()
	st.discard()
}

func (st *Stream) giveBack() {
	if st.current != nil {
		st.current.release()
		st.current = nil
	}
}

func (st *Stream) hasLeft() bool {
	select {
	case <-st.left:
		return true
	default:
		return false
	}
}

// discard releases what is queued. REQUIRES: the reader has left.
func (st *Stream) discard() {
	for {
		select {
		case b, ok := <-st.queue:
			if !ok {
				return
			}
			b.release()
		default:
			return
		}
	}
}
