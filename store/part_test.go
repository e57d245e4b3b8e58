package store

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestDatabaseWithFewKeysIsSmall(t *testing.T) {
	for _, c := range []struct {
		noSlots        bool
		keys, overhead int // at most, per key
	}{
		{false, 1, 160}, {false, 200, 90}, {false, 20_000, 45},
		{true, 1, 72}, {true, 20, 72}, {true, 200, 32}, {true, 20_000, 11},
	} {
		s, err := New(Options{Databases: 4, Stripes: 64, NoSlots: c.noSlots})
		require.NoError(t, err)
		var x Txn
		x.BeginAll(s, 1000)
		for range x.EachDB {
			for i := range c.keys {
				x.SetString([]byte("key:"+strconv.Itoa(i)), []byte("value"), 2000)
			}
		}
		m := x.MemStats()
		x.End()
		s.Close()
		require.LessOrEqual(t, (m.Directories+m.Tables.Block)/4, int64(c.overhead*c.keys), "%+v", c)
	}
}

// Databases 0 and maxOccupancies share a bitmap. The number of keys swings, so that parts grow, probe and close gaps.
func TestSparseKeyspaceMatchesAModel(t *testing.T) {
	t.Run("slots", func(t *testing.T) { compareSparseKeyspace(t, false) })
	t.Run("no slots", func(t *testing.T) { compareSparseKeyspace(t, true) })
}

func compareSparseKeyspace(t *testing.T, noSlots bool) {
	s, err := New(Options{Databases: maxOccupancies + 1, Stripes: 4, NoSlots: noSlots})
	require.NoError(t, err)
	defer s.Close()
	r := rand.New(rand.NewPCG(1, 2))
	expiries := map[int]map[string]int64{0: {}, maxOccupancies: {}}
	var x Txn
	for now := int64(1000); now < 1300; now++ {
		db := r.IntN(2) * maxOccupancies
		want := expiries[db]
		x.BeginAll(s, now)
		x.SelectDB(db)
		for range r.IntN(1 + int(now-1000)) {
			if key := strconv.Itoa(r.IntN(1000)); r.IntN(3) == 0 {
				x.Delete([]byte(key))
				delete(want, key)
			} else {
				want[key] = now + r.Int64N(20)
				x.SetString([]byte(key), []byte(key), want[key])
			}
		}
		x.ActiveExpire(1 << 20)
		x.End()
		maps.DeleteFunc(want, func(_ string, at int64) bool { return at < now })
		require.EqualValues(t, len(want), s.DBSize(db))

		var scanned, listed []string
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			x.Begin(s, now, slot.Slot(cursor%slot.Count))
			x.SelectDB(db)
			cursor = x.Scan(cursor, 10, nil, func(e Entry) { scanned = append(scanned, string(e.Key())) })
			x.End()
		}
		x.BeginAll(s, now)
		x.SelectDB(db)
		x.Keys(func(e Entry) bool { listed = append(listed, string(e.Key())); return true })
		x.Check()
		x.End()
		require.Equal(t, listed, scanned)
		slices.Sort(listed)
		require.Equal(t, slices.Sorted(maps.Keys(want)), listed)
	}
}

func TestScanFindsAKeyThatAnOpenTransactionRecreates(t *testing.T) {
	s, err := New(Options{})
	require.NoError(t, err)
	defer s.Close()
	key := []byte("k")
	var writer, scanner Txn
	writer.Begin(s, 1000, slot.Of(key))
	writer.SetString(key, key, NoExpire)
	writer.Delete(key)
	writer.Scan(uint64(slot.Of(key)), 10, nil, func(Entry) {})
	scanner.Begin(s, 1000, 0)
	require.EqualValues(t, slot.Of(key), scanner.Scan(0, 10, nil, func(Entry) {}), "the scan must resume at the locked slot")
	scanner.End()
	writer.End()
}
