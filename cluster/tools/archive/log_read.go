package archive

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync/atomic"
)

// A reader prefetches objects up to both limits. It downloads an object that does not fit when its turn comes.
const (
	prefetchObjects = 16
	prefetchBytes   = 32 << 20
)

var errNoRoom = errors.New("the prefetch budget is used up")

// Object is a downloaded log object whose checksums match.
type Object struct {
	Header
	codec    Codec
	body     spool
	reserved int64 // of the prefetch budget
}

// fetch downloads an object. If budget is set, the body's size is taken from it.
func (l Log) fetch(ctx context.Context, seq int64, budget *atomic.Int64) (o *Object, err error) {
	o = &Object{codec: l.Codec}
	var body io.ReadCloser
	if o.Header, body, err = l.open(ctx, seq, l.storage().Open); err != nil {
		return o, err
	}
	defer func() { _ = body.Close() }()
	if size := min(o.Bytes, prefetchBytes+1); budget != nil {
		if budget.Add(-size) < 0 {
			budget.Add(size)
			return o, errNoRoom
		}
		o.reserved = size
	}
	return o, o.readBody(body)
}

func (o *Object) readBody(body io.Reader) error {
	if o.Bytes <= spoolMemory {
		o.body.memory = make([]byte, 0, o.Bytes)
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(&o.body, sum), io.LimitReader(body, o.Bytes+1))
	if err == nil && (n != o.Bytes || n > 0 && hex.EncodeToString(sum.Sum(nil)) != o.SHA256) {
		err = damaged(o.Seq, errors.New("its body does not match its size and checksum"))
	}
	return err
}

// fetchAll yields the result of fetch for each number from first to last.
func (l Log) fetchAll(ctx context.Context, first, last int64) iter.Seq2[*Object, error] {
	type result struct {
		*Object
		err error
	}
	return func(yield func(*Object, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var pending []chan result
		var budget atomic.Int64
		budget.Store(prefetchBytes)
		defer func() {
			cancel()
			for _, done := range pending {
				(<-done).body.close()
			}
		}()
		for seq, more := first, true; seq <= last && more; seq++ {
			for next := seq + int64(len(pending)); next <= last && len(pending) < prefetchObjects; next++ {
				done := make(chan result, 1)
				pending = append(pending, done)
				go func() {
					o, err := l.fetch(ctx, next, &budget)
					done <- result{o, err}
				}()
			}
			r := <-pending[0]
			pending = pending[1:]
			if r.err == errNoRoom {
				r.Object, r.err = l.fetch(ctx, seq, nil)
			}
			if ctx.Err() != nil {
				r.err = context.Cause(ctx)
			}
			more = yield(r.Object, r.err)
			r.body.close()
			budget.Add(r.reserved)
		}
	}
}

// After yields the objects that follow prev, up to the number last, and checks the chain. It ends after an error. An object's
// records are readable until the next iteration. An object of kind Start is a gap, which the caller must handle.
func (l Log) After(ctx context.Context, prev Header, last int64) iter.Seq2[*Object, error] {
	return func(yield func(*Object, error) bool) {
		for o, err := range l.fetchAll(ctx, prev.Seq+1, last) {
			if err == nil {
				if err = o.follows(&prev); err != nil {
					err = &ObjectError{o.Seq, Foreign, err}
				}
			}
			prev = o.Header
			if !yield(o, err) || err != nil {
				return
			}
		}
	}
}

// KeyError reports an intact object that the codec cannot decode.
type KeyError struct{ error }

func (e KeyError) Unwrap() error { return e.error }

// Each decodes the records in order. It can be called again. visit may keep the fields of a record.
func (o *Object) Each(visit func(*Record) error) (err error) {
	if o.Bytes == 0 {
		return nil
	}
	in := io.NopCloser(o.body.reader())
	if o.Encoding != "" && o.codec == nil {
		err = errors.New("it is compressed or encrypted, and no codec is set")
	} else if o.Encoding != "" {
		in, err = o.codec.Decode(o.Encoding, in)
	}
	if err != nil { // the checksum matches, so the key is wrong
		return KeyError{fmt.Errorf("%s: %w", objectName(o.Seq), err)}
	}
	defer func() { _ = in.Close() }()
	r, rec := recordReader{in: bufio.NewReaderSize(in, recordBuffer)}, new(Record)
	for err == nil {
		switch *rec, err = r.next(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return damaged(o.Seq, err)
		case rec.Tick > o.Tick:
			return damaged(o.Seq, errRecord)
		}
		err = visit(rec)
	}
	return err
}
