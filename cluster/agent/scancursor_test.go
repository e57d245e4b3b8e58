//go:build !race

package agent

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/scancursor"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func TestScanOfALargeSlotStopsOnlyWhereItsCursorFitsADouble(t *testing.T) {
	const keys = 2_000_000
	s, err := store.New(store.Options{})
	require.NoError(t, err)
	defer s.Close()
	var txn store.Txn
	txn.BeginAll(s, 0)
	defer txn.End()
	for i := range keys {
		txn.SetString(strconv.AppendInt([]byte("{a}"), int64(i), 10), nil, store.NoExpire)
	}
	o, seen := scanOptions{count: 1}, 0
	for at := (scancursor.Cursor{Origin: scancursor.NewOrigin(), Slot: slot.OfString("a")}); ; {
		page, next := o.collect(&txn, nil, at, at.Slot)
		seen += len(page)
		if next == 0 {
			break
		}
		at.Position = next / slot.Count
		if at.Number() >= 1<<53 {
			t.Fatalf("the cursor %d has more than 53 bits", at.Number())
		}
	}
	require.Equal(t, keys, seen)
}
