package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
)

func TestRefuseWriteNamesTheFirstReason(t *testing.T) {
	var w Word
	w.SetMisconf(resp.ErrMisconfRDB)
	closed := Standby | ReadOnly | Disk | Replicas | Memory
	for _, next := range []struct {
		gate Set
		err  resp.Error
	}{{Standby, resp.ErrStandby}, {ReadOnly, resp.ErrReadOnly}, {Disk, resp.ErrMisconfRDB}, {Replicas, resp.ErrNoReplicas}, {Memory, ""}} {
		require.Equal(t, next.err, w.RefuseWrite(closed))
		closed &^= next.gate
	}
}

func TestReplaceKeepsTheOtherGates(t *testing.T) {
	var w Word
	w.Set(Busy|Loading, true)
	replica := Set(store.ViewReplica) << ViewShift
	w.Replace(Loads|ViewBits, replica)
	require.Equal(t, Busy|replica, w.Closed())
	require.Equal(t, store.ViewReplica, w.View())
}
