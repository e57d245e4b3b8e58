package store

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

type imageCounts map[string]int

func (c imageCounts) PreImage(img *Image) { c[string(img.Key)]++ }

func TestRegroupingDuringWritesAndSnapshot(t *testing.T) {
	s, err := New(Options{})
	require.NoError(t, err)
	defer s.Close()
	var txn Txn
	model, r := map[string]string{}, rand.New(rand.NewPCG(1, 1))
	write := func() bool {
		key := []string{"a:", "a:{x}", "b:"}[r.IntN(3)] + strconv.Itoa(r.IntN(300))
		txn.BeginKey(s, 1, []byte(key))
		defer txn.End()
		if r.IntN(4) == 0 {
			txn.Delete([]byte(key))
			delete(model, key)
		} else {
			model[key] = strings.Repeat(key, 1<<r.IntN(12))
			txn.SetString([]byte(key), []byte(model[key]), []int64{NoExpire, 1000}[r.IntN(2)])
		}
		return true
	}
	for _, lines := range [][]string{{"one a:"}, {"one a:", "two a:1 b:"}, nil} {
		for range 500 {
			write()
		}
		groups, err := (*slot.Groups)(nil).WithLines(lines)
		require.NoError(t, err)
		saved, atCut := imageCounts{}, imageCounts{}
		for key := range model {
			atCut[key] = 1
		}
		txn.BeginAll(s, 1)
		snapshot := txn.Cut(saved)
		txn.End()

		regrouping := s.Regroup(groups)
		require.True(t, regrouping.Scan(write))
		txn.BeginAll(s, 1)
		regrouping.Finish(&txn)
		txn.End()

		for sl := range slot.Slot(slot.Count) {
			for pos := (WalkPos{}); !snapshot.Walk(sl, &pos, 100, 1<<20, saved.PreImage); {
			}
		}
		snapshot.End()
		require.Equal(t, atCut, saved)
		txn.BeginAll(s, 1)
		txn.Check()
		require.EqualValues(t, len(model), s.DBSize(0))
		for key, want := range model {
			e, ok := txn.Lookup([]byte(key), 0)
			require.True(t, ok, key)
			require.Equal(t, want, string(e.Payload()))
		}
		txn.End()
	}
}
