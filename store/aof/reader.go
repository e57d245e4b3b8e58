package aof

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// What can be wrong with a file, in Redis' words.
var (
	// ErrTruncated: the file ends within a record.
	ErrTruncated = errors.New("Unexpected end of file reading the append only file")
	// ErrFormat: there is something else where a record should be.
	ErrFormat = errors.New("Bad file format reading the append only file")
)

// FormatError says where.
type FormatError struct {
	Offset int64  // in the file, of the record
	Reason string // of ErrFormat
	Err    error  // ErrTruncated or ErrFormat
	// TornAt is, for ErrFormat, the last offset at which the file could end after a torn write of this record. It is -1 if there is none.
	TornAt int64
}

func (e *FormatError) Error() string {
	if e.Reason != "" {
		return fmt.Sprintf("%v: %s in the record at offset %d", e.Err, e.Reason, e.Offset)
	}
	return fmt.Sprintf("%v: the record at offset %d is incomplete", e.Err, e.Offset)
}

func (e *FormatError) Unwrap() error { return e.Err }

const (
	// readerBytes is the buffer between the file and the records.
	readerBytes = 256 << 10
	// mostWords and mostWord bound what a record may announce: Redis' own bounds of a request.
	mostWords = 1 << 30
	mostWord  = 1 << 40
	// stepBytes is how much more memory an announced length gets at a time: it is believed only as far as
	// bytes are there.
	stepBytes = 1 << 20
	// leastBytes is the least buffer made, keptBytes the largest kept for the next record.
	leastBytes = 4 << 10
	keptBytes  = 4 << 20
)

// Reader reads the records of one file.
type Reader struct {
	in   *bufio.Reader
	from int64 // offset of the next record
	pos  int64 // what was taken from in
	size int64 // see SetSize
	repl positionTracker
	sum  verifier

	buf   []byte // of the words
	start int    // in buf, of the record's
	ends  []int  // from there, of each word of the record
	argv  [][]byte
}

// NewReader reads records from src, whose first byte has that offset in the file.
func NewReader(src io.Reader, offset int64) *Reader {
	return &Reader{in: bufio.NewReaderSize(src, readerBytes), from: offset, pos: offset, size: math.MaxInt64}
}

// SetSize tells r the size of the file, so that it does not read an argument that is incomplete.
func (r *Reader) SetSize(size int64) { r.size = size }

// Offset is the place behind the last record that Next returned.
func (r *Reader) Offset() int64 { return r.from }

// Next returns the next record, which is valid until the call after. At the end of the file the error is
// io.EOF; else it is a *FormatError, a *ChecksumError or the source's. A checksum follows the records that it covers.
func (r *Reader) Next() ([][]byte, error) {
	if cap(r.buf) > keptBytes {
		r.buf = nil
	}
	r.buf, r.argv = r.buf[:0], r.argv[:0]
	return r.next()
}

// next appends the next record to buf and argv. What is there already stays valid.
func (r *Reader) next() ([][]byte, error) {
	r.from = r.pos
	if argv := r.buffered(); argv != nil {
		return argv, nil
	}
	line, err := r.line()
	for err == nil && len(line) > 0 && line[0] == '#' {
		r.repl.annotation(line)
		r.from = r.pos
		line, err = r.line()
	}
	if errors.Is(err, io.EOF) && len(line) == 0 {
		return nil, io.EOF
	}
	if err != nil {
		return nil, r.broken(err, line, '*')
	}
	words, ok := number(line, '*')
	if !ok || words < 1 || words > mostWords {
		return nil, r.bad("'%s' is not a valid command header", line)
	}
	r.ends, r.start = r.ends[:0], len(r.buf)
	for range words {
		if line, err = r.line(); err != nil {
			return nil, r.broken(err, line, '$')
		}
		n, ok := number(line, '$')
		if !ok || n < 0 || n > mostWord {
			return nil, r.bad("'%s' is not a length", line)
		}
		if err := r.word(n); err != nil {
			return nil, err
		}
	}
	first, at, buf := len(r.argv), 0, r.buf[r.start:]
	for _, end := range r.ends {
		r.argv = append(r.argv, buf[at:end:end])
		at = end
	}
	r.repl.record(r.argv[first:], r.pos-r.from)
	r.from = r.pos
	return r.argv[first:len(r.argv):len(r.argv)], nil
}

// buffered is the fast path of next, for a well-formed record that has been read in full and fits buf. Otherwise it returns nil.
func (r *Reader) buffered() [][]byte {
	in, _ := r.in.Peek(min(r.in.Buffered(), cap(r.buf)-len(r.buf))) // cannot fail
	all, size := resp.Whole(in, r.argv, resp.Limits{})
	if size == 0 {
		return nil
	}
	argv := all[len(r.argv):len(all):len(all)]
	for i, word := range argv {
		r.buf = append(r.buf, word...)
		argv[i] = r.buf[len(r.buf)-len(word) : len(r.buf) : len(r.buf)]
	}
	r.sum.add(in[:size])
	_, _ = r.in.Discard(size)
	r.repl.record(argv, int64(size))
	r.pos += int64(size)
	r.argv, r.from = all, r.pos
	return argv
}

// line reads up to a line end, which it leaves away. A line is shorter than the buffer.
func (r *Reader) line() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	r.pos += int64(len(line))
	if errors.Is(err, bufio.ErrBufferFull) {
		tornAt := r.pos - int64(len(line))
		if bytes.ContainsAny(line[:1], "*$#") {
			tornAt = r.pos - 1
		}
		return line[:64], r.badFrom(tornAt, "a line of more than %d bytes", len(line))
	}
	if start := r.pos - int64(len(line)); err == nil && start == r.from {
		err = r.sum.line(line, start)
	} else {
		r.sum.add(line)
	}
	return bytes.TrimRight(line, "\r\n"), err
}

// word reads n bytes and their line end.
func (r *Reader) word(n int64) error {
	if n > r.size-r.pos {
		return r.broken(io.ErrUnexpectedEOF, nil, 0)
	}
	for n > 0 {
		step := int(min(n, stepBytes))
		at := len(r.buf)
		if cap(r.buf)-at < step {
			at -= r.start // records before this one stay where they are
			grown := make([]byte, at, max(2*at, at+step, leastBytes))
			copy(grown, r.buf[r.start:])
			r.buf, r.start = grown, 0
		}
		r.buf = r.buf[:at+step]
		got, err := io.ReadFull(r.in, r.buf[at:])
		r.pos += int64(got)
		if err != nil {
			return r.broken(err, nil, 0)
		}
		r.sum.add(r.buf[at:])
		n -= int64(step)
	}
	r.ends = append(r.ends, len(r.buf)-r.start)
	var end [2]byte
	got, err := io.ReadFull(r.in, end[:])
	r.pos += int64(got)
	if err != nil {
		return r.broken(err, nil, 0)
	}
	if end != [2]byte{'\r', '\n'} {
		return r.badFrom(r.pos-1, "an argument is not followed by CRLF")
	}
	r.sum.add(end[:])
	return nil
}

// broken is the error of a read that failed. What there is of a line tells whether the file was cut
// there or has something else in it.
func (r *Reader) broken(err error, line []byte, head byte) error {
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	if len(line) > 0 && line[0] != head && line[0] != '#' {
		return r.badFrom(r.pos-int64(len(line)), "'%s' is not a valid command header", line)
	}
	return &FormatError{Offset: r.from, Err: ErrTruncated}
}

func (r *Reader) bad(format string, args ...any) error { return r.badFrom(-1, format, args...) }

// badFrom is bad with FormatError.TornAt.
func (r *Reader) badFrom(tornAt int64, format string, args ...any) error {
	for i, a := range args {
		if b, ok := a.([]byte); ok {
			args[i] = printable(b)
		}
	}
	return &FormatError{Offset: r.from, Reason: fmt.Sprintf(format, args...), Err: ErrFormat, TornAt: tornAt}
}

// printable is a piece of a file for a message.
func printable(b []byte) string {
	q := strconv.QuoteToASCII(string(b[:min(len(b), 32)]))
	return q[1 : len(q)-1]
}

func number(line []byte, head byte) (int64, bool) {
	if len(line) < 2 || line[0] != head {
		return 0, false
	}
	n, err := strconv.ParseInt(string(line[1:]), 10, 64)
	return n, err == nil
}
