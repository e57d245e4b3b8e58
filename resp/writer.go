package resp

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/redcon"
)

// Protocol versions a client may choose with HELLO.
const (
	RESP2 = 2
	RESP3 = 3
)

// Writer appends replies to a byte slice. It allocates only when the slice must grow. The zero value writes RESP2.
//
// A reply of many megabytes in one slice costs more to grow than to write: each time the slice is full all of it is copied
// into memory that the system has yet to hand over page by page. A Writer with a Chunk goes on in another slice instead.
// A read across such a seam returns the bytes joined, so only the sender of the output sees the pieces (TakePieces).
//
// A Writer belongs to one goroutine at a time; a connection's Writer belongs to the connection's loop.
type Writer struct {
	// Proto is RESP2 or RESP3 (0 counts as RESP2). HELLO sets it; each method chooses its form by it.
	Proto int
	// Max limits the length of the output; 0 is no limit. A write that would exceed it is dropped, like all later ones:
	// see Overflowed. The framing of the last value may exceed it by a few bytes.
	Max int
	// Chunk, unless nil, returns an empty slice to go on in when the present one holds ChunkBytes.
	Chunk func() []byte
	// Borrow allows BulkBorrowed. The owner that sets it must return the loans that TakePieces gives it.
	Borrow bool
	// BorrowFrom raises the length from which a string is borrowed.
	BorrowFrom int
	// BorrowMax, if it is above Max, makes BulkBorrowed raise Max by the length of its string, up to BorrowMax. Max then limits only
	// the bytes that are copied.
	BorrowMax int

	buf     []byte  // the end of the output
	full    []Piece // what stands before buf, in order
	fullLen int     // len of all of full

	overflowed bool
}

// ChunkBytes is the length from which on a Writer with a Chunk begins another slice.
const ChunkBytes = 256 << 10

// Full reports whether the output is so long that its client will be closed for it: whoever answers without end stops then.
func (w *Writer) Full() bool { return w.overflowed || w.Max > 0 && w.Len() >= w.Max }

// Overflowed reports whether output was dropped because of Max. The output is then not valid RESP and must not be sent.
func (w *Writer) Overflowed() bool { return w.overflowed }

// SetOverflowed sets what Overflowed reports. Truncate does not clear it, because handlers truncate in order to rearrange a
// reply; the owner clears it after discarding the whole reply.
func (w *Writer) SetOverflowed(on bool) { w.overflowed = on }

// reserve prepares for a write of about n bytes and reports whether it may proceed.
func (w *Writer) reserve(n int) bool {
	return w.Max == 0 && len(w.buf) < ChunkBytes || w.reserveSlow(n)
}

func (w *Writer) reserveSlow(n int) bool {
	if w.Max > 0 && (w.overflowed || n > w.Max-w.Len()) {
		w.overflowed = true
		return false
	}
	w.goOn()
	return true
}

// NewWriter returns a writer that appends to buf.
func NewWriter(buf []byte, proto int) *Writer { return &Writer{Proto: proto, buf: buf} }

// Bytes returns what was written. It is valid until the next call that writes, truncates or swaps.
func (w *Writer) Bytes() []byte { return w.From(0) }

// Cap returns the memory of the slice that is being written to, in bytes.
func (w *Writer) Cap() int { return cap(w.buf) }

// Len returns the number of bytes written; it marks a place for Truncate and From.
func (w *Writer) Len() int { return w.fullLen + len(w.buf) }

// From returns what was written since Len was mark (a script reads the reply of its call so).
func (w *Writer) From(mark int) []byte {
	if mark < w.fullLen {
		w.join()
	}
	return w.buf[mark-w.fullLen:]
}

// Truncate forgets everything written after Len was mark (CLIENT REPLY OFF, a refused transaction).
func (w *Writer) Truncate(mark int) {
	for mark < w.fullLen {
		last := len(w.full) - 1
		piece := w.full[last]
		w.buf = piece.Bytes
		w.fullLen -= len(w.buf)
		w.full = w.full[:last]
		if piece.Loan != nil {
			w.buf = slices.Clone(w.buf[:max(mark-w.fullLen, 0)])
			piece.Loan.Return()
		}
	}
	w.buf = w.buf[:mark-w.fullLen]
}

// Swap replaces the underlying slice and returns the old one; writing goes on at the end of buf.
func (w *Writer) Swap(buf []byte) []byte {
	old := w.Bytes()
	w.full, w.fullLen, w.buf = nil, 0, buf
	return old
}

// goOn begins another slice if the present one is long enough.
func (w *Writer) goOn() {
	if len(w.buf) >= ChunkBytes && w.Chunk != nil {
		w.appendPiece(Piece{Bytes: w.buf})
		w.buf = w.Chunk()
	}
}

// join puts everything into one slice.
func (w *Writer) join() {
	all := make([]byte, 0, w.Len()+ChunkBytes)
	for _, piece := range w.full {
		if all = append(all, piece.Bytes...); piece.Loan != nil {
			piece.Loan.Return()
		}
	}
	w.full, w.fullLen, w.buf = nil, 0, append(all, w.buf...)
}

// OK writes +OK.
func (w *Writer) OK() {
	if !w.reserve(1) {
		return
	}
	w.buf = redcon.AppendOK(w.buf)
}

// Simple writes a status reply. CR and LF in s become spaces.
func (w *Writer) Simple(s string) {
	if !w.reserve(len(s)) {
		return
	}
	w.buf = redcon.AppendString(w.buf, s)
}

// Error writes an error reply. e carries its prefix ("ERR …"); CR and LF become spaces, and white space at the end
// that came from such a line end is cut, as Redis does.
func (w *Writer) Error(e Error) {
	if !w.reserve(len(e)) {
		return
	}
	w.buf = redcon.AppendError(w.buf, strings.TrimRight(string(e), "\r\n"))
}

// Int writes an integer reply.
func (w *Writer) Int(n int64) { w.header(':', n) }

// Uint writes an integer reply of an unsigned number.
func (w *Writer) Uint(n uint64) {
	if !w.reserve(1) {
		return
	}
	w.buf = redcon.AppendUint(w.buf, n)
}

// Bulk writes a bulk string. A nil slice is the empty string; see Null.
func (w *Writer) Bulk(b []byte) {
	if n := len(w.buf); w.Max == 0 && n < ChunkBytes && fitsShortBulk(w.buf, b) {
		n += putShortBulk((*[shortBulkRoom]byte)(w.buf[n:cap(w.buf)]), b)
		w.buf = w.buf[:n]
		return
	}
	if !w.reserve(len(b)) {
		return
	}
	if len(b) > ChunkBytes && w.Chunk != nil {
		w.largeBulk(b)
		return
	}
	w.buf = appendBulk(w.buf, b)
}

// BulkCopy is like Bulk and returns a copy of b that is valid until the next write, even if the output is dropped.
func (w *Writer) BulkCopy(b []byte) []byte {
	w.Bulk(b)
	if w.overflowed || len(b) > ChunkBytes {
		return slices.Clone(b)
	}
	end := len(w.buf) - len("\r\n")
	return w.buf[end-len(b) : end]
}

// largeBulk writes a bulk string that goes through several slices, which are used again and again: one for all of it would be new memory
// each time.
func (w *Writer) largeBulk(b []byte) {
	if cap(w.buf) < ChunkBytes {
		w.buf = append(w.Chunk(), w.buf...)
	}
	w.buf = append(strconv.AppendUint(append(w.buf, '$'), uint64(len(b)), 10), '\r', '\n')
	for len(b) > 0 {
		w.goOn()
		n := min(len(b), max(ChunkBytes-len(w.buf), 1))
		w.buf = append(w.buf, b[:n]...)
		b = b[n:]
	}
	w.buf = append(w.buf, '\r', '\n')
}

// Bulks writes bulk strings in a row, growing the output once.
func (w *Writer) Bulks(all [][]byte) {
	w.goOn()
	size := 0
	for _, b := range all {
		size += len(b) + bulkFrame
	}
	if size > ChunkBytes && w.Chunk != nil || w.Max > 0 {
		for _, b := range all {
			w.Bulk(b)
		}
		return
	}
	w.buf = slices.Grow(w.buf, size)
	for _, b := range all {
		w.buf = appendBulk(w.buf, b)
	}
}

// bulkFrame is the most bytes that a bulk string has around its content: $, the length, two line ends.
const bulkFrame = 1 + 20 + 4

// BulkString writes a bulk string.
func (w *Writer) BulkString(s string) {
	if len(s) <= shortBulkMax {
		w.Bulk([]byte(s))
		return
	}
	if !w.reserve(len(s)) {
		return
	}
	w.buf = appendBulk(w.buf, []byte(s)) // the conversion does not copy
}

// BulkInt writes a number as a bulk string.
func (w *Writer) BulkInt(n int64) {
	var tmp [24]byte
	w.Bulk(appendInt(tmp[:0], n))
}

// BulkUint writes an unsigned number as a bulk string.
func (w *Writer) BulkUint(n uint64) {
	var tmp [24]byte
	w.Bulk(appendUint(tmp[:0], n))
}

// Null writes the null reply: $-1 in RESP2, _ in RESP3.
func (w *Writer) Null() {
	if !w.reserve(1) {
		return
	}
	if w.Proto >= RESP3 {
		w.buf = append(w.buf, "_\r\n"...)
	} else {
		w.buf = append(w.buf, "$-1\r\n"...)
	}
}

// NullArray writes the null of commands that otherwise answer with an array: *-1 in RESP2, _ in RESP3.
func (w *Writer) NullArray() {
	if !w.reserve(1) {
		return
	}
	if w.Proto >= RESP3 {
		w.buf = append(w.buf, "_\r\n"...)
	} else {
		w.buf = append(w.buf, "*-1\r\n"...)
	}
}

// Array begins an array of n elements.
func (w *Writer) Array(n int) { w.header('*', int64(n)) }

// Map begins a map of n pairs; in RESP2 an array of 2n elements.
func (w *Writer) Map(n int) {
	if w.Proto >= RESP3 {
		w.header('%', int64(n))
	} else {
		w.Array(2 * n)
	}
}

// Set begins a set of n elements; in RESP2 an array.
func (w *Writer) Set(n int) {
	if w.Proto >= RESP3 {
		w.header('~', int64(n))
	} else {
		w.Array(n)
	}
}

// Push begins an out-of-band message of n elements; in RESP2 an array (pub/sub messages).
func (w *Writer) Push(n int) {
	if w.Proto >= RESP3 {
		w.header('>', int64(n))
	} else {
		w.Array(n)
	}
}

// Attribute begins n pairs of attributes of the value that follows. It writes nothing and returns false in RESP2, where
// attributes do not exist; the caller then leaves out the pairs too.
func (w *Writer) Attribute(n int) bool {
	if w.Proto < RESP3 {
		return false
	}
	w.header('|', int64(n))
	return true
}

// Double writes f in Redis' notation: `,` in RESP3, a bulk string in RESP2.
func (w *Writer) Double(f float64) {
	var tmp [40]byte
	w.DoubleText(appendDouble(tmp[:0], f))
}

// DoubleText is Double for a number that is text already.
func (w *Writer) DoubleText(text []byte) {
	if w.Proto < RESP3 {
		w.Bulk(text)
		return
	}
	if !w.reserve(len(text)) {
		return
	}
	w.buf = append(w.buf, ',')
	w.buf = append(w.buf, text...)
	w.buf = append(w.buf, '\r', '\n')
}

// Bool writes #t or #f; in RESP2 :1 or :0.
func (w *Writer) Bool(b bool) {
	if !w.reserve(1) {
		return
	}
	switch {
	case w.Proto >= RESP3 && b:
		w.buf = append(w.buf, "#t\r\n"...)
	case w.Proto >= RESP3:
		w.buf = append(w.buf, "#f\r\n"...)
	case b:
		w.buf = append(w.buf, ":1\r\n"...)
	default:
		w.buf = append(w.buf, ":0\r\n"...)
	}
}

// BigNumber writes a decimal number of any size; in RESP2 a bulk string.
func (w *Writer) BigNumber(digits string) {
	if w.Proto < RESP3 {
		w.BulkString(digits)
		return
	}
	if !w.reserve(len(digits)) {
		return
	}
	w.buf = append(w.buf, '(')
	w.buf = append(w.buf, digits...)
	w.buf = append(w.buf, '\r', '\n')
}

// Verbatim writes text of a given format ("txt", "mkd"; cut or padded to three characters); in RESP2 a bulk string.
func (w *Writer) Verbatim(format, text string) {
	if w.Proto < RESP3 {
		w.BulkString(text)
		return
	}
	if !w.reserve(len(text)) {
		return
	}
	w.header('=', int64(len(text)+4))
	for i := range 3 {
		if i < len(format) {
			w.buf = append(w.buf, format[i])
		} else {
			w.buf = append(w.buf, ' ')
		}
	}
	w.buf = append(w.buf, ':')
	w.buf = append(w.buf, text...)
	w.buf = append(w.buf, '\r', '\n')
}

// Raw appends bytes that are RESP already.
func (w *Writer) Raw(b []byte) {
	if !w.reserve(len(b)) {
		return
	}
	w.buf = append(w.buf, b...)
}

// RawString appends a string that is RESP already.
func (w *Writer) RawString(s string) {
	if !w.reserve(len(s)) {
		return
	}
	w.buf = append(w.buf, s...)
}

// Mark is the place of an aggregate whose length is told later. The zero value is not a Mark.
type Mark struct{ at int }

// deferredRoom is what Defer leaves for the header: "*9\r\n", the length of a header with a one-digit count. Only
// aggregates of more than nine elements move what stands behind them, once.
const deferredRoom = 4

// Defer begins an aggregate whose length is not known yet. Its elements are written next, then one of EndArray, EndMap,
// EndSet and EndPush. Nested ones must be ended innermost first; nothing written before the Mark may be truncated between.
func (w *Writer) Defer() Mark {
	m := Mark{at: w.Len()}
	w.RawString("*0\r\n")
	return m
}

// EndArray gives a deferred aggregate its form, an array of n elements.
func (w *Writer) EndArray(m Mark, n int) { w.end(m, '*', n) }

// EndMap is like EndArray for a map of n pairs (RESP2: an array of 2n).
func (w *Writer) EndMap(m Mark, n int) {
	if w.Proto >= RESP3 {
		w.end(m, '%', n)
	} else {
		w.end(m, '*', 2*n)
	}
}

// EndSet is like EndArray for a set.
func (w *Writer) EndSet(m Mark, n int) {
	if w.Proto >= RESP3 {
		w.end(m, '~', n)
	} else {
		w.end(m, '*', n)
	}
}

// EndNullArray turns a deferred aggregate, and whatever was written since, into the null array.
func (w *Writer) EndNullArray(m Mark) {
	w.Truncate(m.at)
	w.NullArray()
}

func (w *Writer) end(m Mark, kind byte, n int) {
	if w.overflowed {
		return
	}
	var tmp [24]byte
	head := appendHeader(tmp[:0], kind, int64(n))
	in, at := w.sliceOf(m.at)
	if extra := len(head) - deferredRoom; extra > 0 {
		body := len(*in)
		*in = append(*in, head[:extra]...) // grows the slice by extra; the bytes are overwritten below
		copy((*in)[at+len(head):], (*in)[at+deferredRoom:body])
		if in != &w.buf {
			w.fullLen += extra
		}
	}
	copy((*in)[at:], head)
}

// sliceOf returns the slice that the byte at mark stands in, and where in it.
func (w *Writer) sliceOf(mark int) (in *[]byte, at int) {
	if mark >= w.fullLen {
		return &w.buf, mark - w.fullLen
	}
	for i := range w.full {
		b := &w.full[i].Bytes
		if mark < len(*b) {
			return b, mark
		}
		mark -= len(*b)
	}
	panic("resp: a mark outside the output")
}

func (w *Writer) header(kind byte, n int64) {
	if !w.reserve(1) {
		return
	}
	w.buf = appendHeader(w.buf, kind, n)
}

// AppendCommand appends a request, or an effect for the AOF and the replication stream: an array of bulk strings.
func AppendCommand(dst []byte, argv ...[]byte) []byte {
	dst = appendHeader(dst, '*', int64(len(argv)))
	for _, a := range argv {
		dst = appendBulk(dst, a)
	}
	return dst
}

// AppendCommandStrings is AppendCommand for strings.
func AppendCommandStrings(dst []byte, argv ...string) []byte {
	dst = redcon.AppendArray(dst, len(argv))
	for _, a := range argv {
		dst = redcon.AppendBulkString(dst, a)
	}
	return dst
}
