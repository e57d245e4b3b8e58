package resp

import (
	"slices"
	"strconv"
)

// minBorrow is the length from which a loan costs less than a copy.
const minBorrow = 16 << 10

// Loan keeps borrowed bytes valid and unchanged. Return must be called exactly once.
type Loan interface{ Return() }

// Piece is a completed part of a Writer's output. It is never empty.
type Piece struct {
	Bytes []byte
	Loan  Loan // nil unless Bytes is borrowed
}

// Borrows reports whether BulkBorrowed may be used, and is worthwhile, for a string of n bytes.
func (w *Writer) Borrows(n int) bool { return n >= minBorrow && w.Borrow && n >= w.BorrowFrom }

// BulkBorrowed is like Bulk, but refers to b instead of copying it. The Writer takes over the loan.
// REQUIRES: Borrows(len(b)).
func (w *Writer) BulkBorrowed(b []byte, loan Loan) {
	if w.Max > 0 && w.Max < w.BorrowMax {
		w.Max += min(len(b), w.BorrowMax-w.Max)
	}
	if !w.reserve(len(b)) {
		loan.Return()
		return
	}
	w.buf = append(strconv.AppendUint(append(w.buf, '$'), uint64(len(b)), 10), '\r', '\n')
	w.full = slices.Grow(w.full, 2)
	if len(w.buf) < minBorrow {
		w.appendPiece(Piece{Bytes: slices.Clone(w.buf)}) // usually only framing, so the buffer stays in use
		w.buf = w.buf[:0]
	} else {
		w.appendPiece(Piece{Bytes: w.buf})
		w.buf = nil
	}
	w.appendPiece(Piece{b, loan})
	w.buf = append(w.buf, '\r', '\n')
}

// BorrowedFrom returns how many of the bytes written since Len was mark are borrowed.
func (w *Writer) BorrowedFrom(mark int) (n int) {
	for i, end := len(w.full)-1, w.fullLen; end > mark; i-- {
		end -= len(w.full[i].Bytes)
		if w.full[i].Loan != nil {
			n += len(w.full[i].Bytes)
		}
	}
	return n
}

// TakePieces removes and returns the completed pieces at the start of the output. Short output has none.
func (w *Writer) TakePieces() []Piece {
	full := w.full
	w.full, w.fullLen = nil, 0
	return full
}

// Take moves the output of from to the end of w without copying its completed pieces. If from is Full, w overflows.
func (w *Writer) Take(from *Writer) {
	if from.Full() {
		w.overflowed = true
	} else if w.reserve(from.Len()) {
		if len(from.full) > 0 && len(w.buf) > 0 {
			w.appendPiece(Piece{Bytes: w.buf})
			w.buf = nil
		}
		for _, p := range from.TakePieces() {
			w.appendPiece(p)
		}
		w.buf = append(w.buf, from.buf...)
	}
	from.Truncate(0)
	from.full, from.overflowed = nil, false
	if cap(from.buf) > 2*ChunkBytes {
		from.buf = nil
	}
}

func (w *Writer) appendPiece(p Piece) {
	w.full = append(w.full, p)
	w.fullLen += len(p.Bytes)
}
