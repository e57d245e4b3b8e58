package aof

import (
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

// Reading ahead gives what Next gives: the same words, offsets and end.
func TestReadAhead(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var text strings.Builder
	for i := range 3*batchRecords + 5 {
		n := rnd.IntN(300)
		if i%1500 == 700 {
			n = 3 * keptBytes / 2 // its buffer is not kept, and nothing is read beside it
		}
		text.WriteString(record("SET", strings.Repeat("k", rnd.IntN(40)), strings.Repeat("v", n)))
		if i%100 == 0 {
			text.WriteString("#TS:1628217471\r\n")
		}
	}
	for _, end := range []string{"", "#TS:1\r\n", "#TS:1\r\n*2\r\n$3\r\nGE", "\x00\x00"} {
		plain := NewReader(strings.NewReader(text.String()+end), 7)
		next, stop := NewReader(strings.NewReader(text.String()+end), 7).ReadAhead()
		for over := false; !over; {
			b := next()
			at := b.From
			for i, argv := range b.Records {
				require.Equal(t, plain.Offset(), at)
				want, err := plain.Next()
				require.NoError(t, err)
				require.True(t, equal(want, argv))
				at = b.Ends[i]
			}
			require.Equal(t, plain.Offset(), at)
			if over = b.Err != nil; over {
				_, err := plain.Next()
				require.Equal(t, err, b.Err)
			}
		}
		stop()
	}
}

func equal(a, b [][]byte) bool {
	for i := range a {
		if len(a) != len(b) || string(a[i]) != string(b[i]) {
			return false
		}
	}
	return true
}

// A large value is not kept in memory while the next one is read, wherever it stood in its batch.
func TestBatchLetsLargeOnesGo(t *testing.T) {
	large := record("SET", "k", strings.Repeat("v", 2*keptBytes))
	r, b := NewReader(strings.NewReader(strings.Repeat(record("PING"), 10)+large+large), 0), &Batch{}
	r.Fill(b)
	first := weak.Make(&b.Records[10][2][0])
	r.Fill(b)
	runtime.GC()
	require.Nil(t, first.Value())
	require.Len(t, b.Records, 1)
}

// Whoever stops reading ahead is not waited for, wherever it is; a large batch is read alone.
func TestReadAheadStops(t *testing.T) {
	large := record("SET", "k", strings.Repeat("v", 2*keptBytes))
	for taken := range 4 {
		src := strings.NewReader(strings.Repeat(large, 5))
		next, stop := NewReader(src, 0).ReadAhead()
		for i := range taken {
			require.Equal(t, int64(i*len(large)), next().From)
			require.LessOrEqual(t, src.Size()-int64(src.Len()), int64((i+1)*len(large)+readerBytes))
		}
		stop()
	}
	next, stop := NewReader(strings.NewReader(""), 0).ReadAhead()
	require.Equal(t, io.EOF, next().Err)
	stop()
}
