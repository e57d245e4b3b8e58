package resp

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// A Writer that goes on in other slices answers every question as one that writes a single slice, whatever stands where.
func TestAWriterInChunksReadsAsOneInASlice(t *testing.T) {
	allChunks := 0
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		plain, chunked := NewWriter(nil, RESP3), NewWriter(nil, RESP3)
		chunks := 0
		chunked.Chunk = func() []byte {
			chunks++
			return make([]byte, 0, r.IntN(2*ChunkBytes))
		}
		chunked.Borrow = true
		loans := 0
		var marks []Mark
		var counts []int
		var sent []byte // what TakePieces returned
		each := func(f func(w *Writer)) { f(plain); f(chunked) }
		for range 60 {
			switch r.IntN(12) {
			case 0:
				marks, counts = append(marks, plain.Defer()), append(counts, r.IntN(200))
				require.Equal(t, marks[len(marks)-1], chunked.Defer())
			case 1:
				if last := len(marks) - 1; last >= 0 {
					each(func(w *Writer) { w.EndArray(marks[last], counts[last]) })
					marks, counts = marks[:last], counts[:last]
				}
			case 2:
				if len(marks) == 0 && plain.Len() > 0 {
					at := r.IntN(plain.Len())
					each(func(w *Writer) { w.Truncate(at) })
				}
			case 3:
				at := r.IntN(plain.Len() + 1)
				require.True(t, bytes.Equal(plain.From(at), chunked.From(at)))
			case 4:
				if len(marks) == 0 && r.IntN(4) == 0 { // as a loop takes what is full, and later the rest
					for _, piece := range chunked.TakePieces() {
						sent = append(sent, piece.Bytes...)
						if piece.Loan != nil {
							piece.Loan.Return()
						}
					}
					sent = append(sent, chunked.Swap(nil)...)
					require.True(t, bytes.Equal(plain.Swap(nil), sent))
					sent = sent[:0]
				}
			case 5:
				n := r.Int64()
				each(func(w *Writer) { w.Int(n) })
			default:
				b := make([]byte, r.IntN(ChunkBytes/4))
				if r.IntN(20) == 0 {
					b = make([]byte, 3*ChunkBytes)
				}
				for i := 0; i < len(b); i += 512 {
					b[i] = byte(r.Uint32())
				}
				if plain.Bulk(b); r.IntN(3) == 0 && chunked.Borrows(len(b)) {
					loans++
					chunked.BulkBorrowed(b, testLoan{b, &loans})
				} else {
					chunked.Bulk(b)
				}
			}
			require.Equal(t, plain.Len(), chunked.Len())
		}
		allChunks += chunks
		require.True(t, bytes.Equal(plain.Bytes(), chunked.Bytes()))
		require.Zero(t, loans)
	}
	require.Positive(t, allChunks)
}

// testLoan overwrites its bytes when it is returned.
type testLoan struct {
	b    []byte
	open *int
}

func (l testLoan) Return() {
	copy(l.b, bytes.Repeat([]byte("?"), len(l.b)))
	*l.open--
}

func TestBorrowMaxLimitsOnlyCopiedBytes(t *testing.T) {
	const size = 100_000
	loans, b := 3, make([]byte, size)
	w := Writer{Borrow: true, Max: 100, BorrowMax: 2*size + 200}
	for range 2 {
		w.BulkBorrowed(b, testLoan{b, &loans})
	}
	require.False(t, w.Full())
	copying := w
	copying.Bulk(make([]byte, 150))
	require.True(t, copying.Overflowed())
	w.BulkBorrowed(b, testLoan{b, &loans})
	require.True(t, w.Overflowed(), "BorrowMax limits the whole output")
}
