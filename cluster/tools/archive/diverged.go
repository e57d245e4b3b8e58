package archive

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"
)

const divergedDir, writesName = "diverged", "writes.aof"

// FindSeal returns the seal of a generation among the objects up to last. It is zero if retention or damage hides it.
func (l Log) FindSeal(ctx context.Context, generation, last int64) (Header, error) {
	for first, seq := int64(1), last; first <= last; seq = (first + last) / 2 {
		switch h, err := l.Header(ctx, seq); {
		case errors.As(err, new(*ObjectError)):
			first = seq + 1
		case err != nil || h.Generation == generation && h.Kind == Seal:
			return h, err
		case h.Generation > generation:
			last = seq - 1
		default:
			first = seq + 1
		}
	}
	return Header{}, nil
}

// NewDiverged returns the location for the backup of a cluster that has written after its seal. Retention does not delete it.
func (l Log) NewDiverged(now time.Time) Location {
	return l.Sub(divergedDir).Sub(now.UTC().Format(DatedName))
}

// StoreWrites adds a file with those writes, for the operator. A restore ignores it.
func (w *Writer) StoreWrites(ctx context.Context, produce func(io.Writer) error) (err error) {
	out, in := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := produce(in)
		in.CloseWithError(err)
		done <- err
	}()
	w.writes, err = w.write(ctx, writesName, out)
	out.CloseWithError(err)
	return cmp.Or(<-done, err)
}
