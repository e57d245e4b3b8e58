package store

import (
	"bytes"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
)

// Copying a string touches new pages, so page faults measure the cost of growth without a clock.
func TestStringGrowthIsLinear(t *testing.T) {
	const piece, pieces = 256 << 10, 192
	faults := func() int64 {
		var u syscall.Rusage
		require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return int64(u.Minflt) //nolint:unconvert // 32 bits on some platforms
	}
	key, data := []byte("log"), make([]byte, piece)
	for name, grow := range map[string]func(x *Txn, at int){
		"Append":     func(x *Txn, _ int) { x.Append(key, data) },
		"SetRange":   func(x *Txn, at int) { x.SetRange(key, at, data) },
		"EditString": func(x *Txn, at int) { copy(x.EditString(key, at+piece)[at:], data) },
	} {
		t.Run(name, func(t *testing.T) {
			s, err := New(Options{Databases: 1, Stripes: 4})
			require.NoError(t, err)
			defer s.Close()
			var x Txn
			x.BeginAll(s, 0)
			defer x.End()
			before := faults()
			for i := range pieces {
				data[0], data[piece-1] = byte(i), byte(i)
				grow(&x, i*piece)
			}
			if arena.Remaps {
				require.Less(t, faults()-before, int64(2*pieces*piece/os.Getpagesize()))
				require.Less(t, x.UsedBytes(), int64(pieces*piece+2<<20))
			}
			x.Check()
			text := x.EditString(key, 1)
			require.Len(t, text, pieces*piece)
			for i := range pieces {
				data[0], data[piece-1] = byte(i), byte(i)
				require.True(t, bytes.Equal(data, text[i*piece:][:piece]), "piece %d", i)
			}
			require.True(t, x.Delete(key))
			x.Check()
		})
	}
}
