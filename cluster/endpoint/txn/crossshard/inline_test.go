package crossshard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/store/slot"
)

func TestWaitingSlowUnitKeepsStepsOffTheEventLoop(t *testing.T) {
	withIdleService(t, func(r *clockRig) {
		slowAfter := func(kind txn.Kind, seq uint64, reads []txn.Call) (slow bool) {
			lock := &txn.Lock{Slots: []slot.Slot{1}, Exclusive: true, Reads: reads, Proto: 2, Limits: txn.Limits{ReadBytes: 1000}}
			r.submit(&txn.Request{Kind: kind, ID: txn.ID{Seq: seq}, Lock: lock})
			current := r.term.Load()
			current.do(func(*txn.Participant) { slow = current.hasSlowLocked() })
			return slow
		}
		require.False(r.t, slowAfter(txn.Hold, 1, nil))
		require.True(r.t, slowAfter(txn.Hold, 2, sampleCalls))
		require.True(r.t, slowAfter(txn.Release, 1, nil))
		require.False(r.t, slowAfter(txn.Release, 2, nil))
		require.False(r.t, slowAfter(txn.Hold, 3, nil))
		require.False(r.t, slowAfter(txn.Hold, 4, []txn.Call{{Argv: [][]byte{[]byte("TYPE"), []byte("key")}}}), "a batch's guard")
	})
}
