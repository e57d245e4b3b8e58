package store

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReclaimFreesLargeStringsInSteps(t *testing.T) {
	s, err := New(Options{Stripes: 1, NoSlots: true})
	require.NoError(t, err)
	defer s.Close()
	var txn Txn
	txn.BeginAll(s, 1)
	defer txn.End()
	for i := range byte(5) {
		txn.SetString([]byte{i}, make([]byte, 1<<20), 1000)
	}
	for left := txn.FlushAll(); left > 0; left-- {
		require.Equal(t, left-1, txn.ReclaimSync(100))
		txn.Check()
	}
}
