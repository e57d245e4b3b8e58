package snapshot

import (
	"context"
	"errors"
	"runtime/debug"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

func TestDeletedObjectsAreFreedWhenTheSnapshotEnds(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector would release forgotten clones
	const keys = 120
	errStop := errors.New("stop")
	for _, lockstep := range []bool{false, true} {
		for _, batches := range []int{1, 3, keys + 1} {
			s := newStore(t)
			for i := range keys {
				l := value.NewLargeList()
				l.Push(make([]byte, 30<<10), value.UsualLimits())
				update(s, 0, strconv.Itoa(i), func(x *store.Txn, key []byte) { x.SetObject(key, l, store.NoExpire) })
			}
			sp, err := NewSource(s).Begin(ForSave, nowMs, Options{Lockstep: lockstep}, func(*store.Txn) {})
			require.NoError(t, err)
			err = sp.Read(context.Background(), false, func(in *Stream) error {
				for range batches {
					if _, err := in.Next(context.Background()); err != nil {
						break
					}
					for i := range keys {
						update(s, 0, strconv.Itoa(i), func(x *store.Txn, key []byte) { x.Delete(key) })
					}
					require.Positive(t, s.PoolStats().Blocks, "the reader's batch is still valid")
				}
				return errStop
			})
			require.ErrorIs(t, err, errStop)
			require.Zero(t, s.PoolStats().Blocks, "lockstep %v, %d batches", lockstep, batches)
		}
	}
}
