package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

const (
	logDir, baseDir = "log", "base"
	// objectsPerDir makes each listing one page of the S3 API.
	objectsPerDir = 1000
)

func dirName(n int64) string { return fmt.Sprintf("%s/%09d", logDir, n) }

func objectName(seq int64) string { return fmt.Sprintf("%s/%012d", dirName(seq/objectsPerDir), seq) }

// Log is a continuous archive: a chain of consecutively numbered objects, and the backups that serve as its bases. It has no state
// of its own, so its methods are safe for concurrent use, also by several processes.
type Log struct{ Location }

// Exists reports whether the location holds a continuous archive.
func (l Log) Exists(ctx context.Context) bool {
	names, _ := l.list(ctx) // Open reports the error
	return !slices.Contains(names, manifestName) && !slices.Contains(names, nodesName) &&
		(slices.Contains(names, logDir+"/") || slices.Contains(names, baseDir+"/"))
}

// numbers returns the numeric names in a directory, in ascending order.
func (l Log) numbers(ctx context.Context, dir string) (numbers []int64, _ error) {
	names, err := l.Sub(dir).list(ctx)
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimSuffix(name, "/"), 10, 48); err == nil {
			numbers = append(numbers, int64(n))
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// objectsIn returns the numbers of the objects in one directory of the log.
func (l Log) objectsIn(ctx context.Context, dir int64) ([]int64, error) {
	seqs, err := l.numbers(ctx, dirName(dir))
	return slices.DeleteFunc(seqs, func(seq int64) bool { return seq/objectsPerDir != dir }), err
}

// Last returns the number of the newest object, or 0.
func (l Log) Last(ctx context.Context) (int64, error) {
	dirs, err := l.numbers(ctx, logDir)
	if err != nil {
		return 0, err
	}
	for _, dir := range slices.Backward(dirs) {
		if seqs, err := l.objectsIn(ctx, dir); err != nil {
			return 0, err
		} else if len(seqs) > 0 {
			return seqs[len(seqs)-1], nil
		}
	}
	return 0, nil
}

// Head returns the header of the newest object. It is zero if the log is empty.
func (l Log) Head(ctx context.Context) (Header, error) {
	last, err := l.Last(ctx)
	if last == 0 {
		return Header{}, err
	}
	return l.Header(ctx, last)
}

// Header returns the header of one object.
func (l Log) Header(ctx context.Context, seq int64) (Header, error) {
	open := l.storage().Open
	if remote, ok := l.Storage.(peeker); ok {
		open = remote.Peek
	}
	h, body, err := l.open(ctx, seq, open)
	if err == nil {
		_ = body.Close()
	}
	return h, err
}

// peeker is a Storage in which Open transfers more than its caller reads. Peek is Open for a caller that needs only the beginning.
type peeker interface {
	Peek(ctx context.Context, path string) (io.ReadCloser, int64, error)
}

type opener func(ctx context.Context, path string) (io.ReadCloser, int64, error)

func (l Log) open(ctx context.Context, seq int64, open opener) (h Header, body io.ReadCloser, err error) {
	if body, _, err = open(ctx, l.join(objectName(seq))); errors.Is(err, fs.ErrNotExist) {
		return h, nil, &ObjectError{seq, Missing, nil}
	} else if err != nil {
		return h, nil, err
	}
	if h, err = readHeader(body); err != nil {
		err = damaged(seq, err)
	} else if h.Seq != seq {
		err = &ObjectError{seq, Foreign, fmt.Errorf("it has the number %d", h.Seq)}
	}
	if err != nil {
		_ = body.Close()
	}
	return h, body, err
}

// damaged blames an object for err, unless the storage has failed.
func damaged(seq int64, err error) error {
	if _, storage := errors.AsType[*fs.PathError](err); storage {
		return err
	}
	return &ObjectError{seq, Damaged, err}
}
