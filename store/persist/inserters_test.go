package persist

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// seededFile returns an RDB file whose values are compact, objects that join a batch, too large for a batch, or staged. repeats of its
// keys occur earlier in the file too.
func seededFile(t *testing.T, r *rand.Rand, keys, repeats int) []byte {
	var file bytes.Buffer
	w := rdb.NewWriter(&file, rdb.WriterOptions{Compress: true})
	w.Begin(rdb.Info{})
	limits := value.DefaultLimits()
	for i := range keys {
		number := i
		if i > 0 && r.IntN(keys) < repeats {
			number = i - 1 - r.IntN(min(i, 100))
		}
		w.Select(number%2, 0, 0)
		elements := 1 + r.IntN(4)
		if r.IntN(20) == 0 {
			elements = []int{100, 200, 1800, 3500}[r.IntN(4)]
		}
		element := strings.Repeat(fmt.Sprint(r.IntN(1000)), 30)
		v := rdb.Value{Type: value.String, Encoding: value.Raw, Payload: []byte(strings.Repeat(element, elements))}
		if r.IntN(2) == 0 {
			list := value.NewLargeList()
			for range elements {
				list.Push([]byte(element), &limits)
			}
			v = rdb.Value{Type: value.List, Encoding: value.Quicklist, Object: list}
		}
		w.Entry(rdb.Attributes{ExpireAt: []int64{0, 0, start*1000 - 1, start*1000 + 5}[r.IntN(4)]}, fmt.Append(nil, "key:", number), &v)
		if r.IntN(500) == 0 {
			w.Aux("%note", "between keys")
		}
	}
	require.NoError(t, w.End())
	return file.Bytes()
}

// loadOutcome is everything that a caller can observe of a load.
type loadOutcome struct {
	err    string
	got    Loaded
	keys   map[string]string
	events []string
}

var fingerprintSeed = maphash.MakeSeed()

func loadWith(t *testing.T, inserters int, file []byte, o LoadOptions) loadOutcome {
	b := newBench(t)
	b.loader.inserters, b.store.ObjectPool().Poison = inserters, true
	b.fs.Put("/data/dump.rdb", file)
	got, err := b.loader.File(context.Background(), "/data/dump.rdb", o)
	out := loadOutcome{err: fmt.Sprint(err), got: got, keys: map[string]string{}, events: b.said()}
	var txn store.Txn
	txn.BeginAll(b.store, start*1000)
	defer txn.End()
	txn.Check()
	for db := range 2 {
		txn.SelectDB(db)
		for sl := range slot.Slot(slot.Count) {
			txn.EachInSlot(sl, func(e store.Entry) bool {
				sum, _ := new(e.Value()).Fingerprint(fingerprintSeed)
				out.keys[fmt.Sprintf("%d/%s", db, e.Key())] = fmt.Sprint(e.Type(), e.Encoding(), e.ExpireAt(), sum)
				return true
			})
		}
	}
	return out
}

func TestAParallelLoadEqualsASerialOne(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		whole, repeating := seededFile(t, r, 1500, 0), seededFile(t, r, 1500, 30)
		flipped := slices.Clone(whole)
		flipped[r.IntN(len(whole))] ^= 1 << r.IntN(8)
		for name, c := range map[string]struct {
			file  []byte
			merge bool
			err   string
		}{
			"whole":            {whole, false, "<nil>"},
			"merged":           {repeating, true, "<nil>"},
			"repeated keys":    {repeating, false, "duplicated key"},
			"repeated and cut": {repeating[:len(repeating)/2], false, "duplicated key"},
			"cut":              {whole[:r.IntN(len(whole))], false, "unexpected end"},
			"flipped":          {flipped, false, "RDB"},
		} {
			serial := loadWith(t, 1, c.file, LoadOptions{Merge: c.merge})
			require.Contains(t, serial.err, c.err, "seed %d, %s", seed, name)
			require.Equal(t, c.err == "<nil>", len(serial.keys) > 0, "seed %d, %s", seed, name)
			require.Equal(t, serial, loadWith(t, 2+r.IntN(maxInserters-1), c.file, LoadOptions{Merge: c.merge}), "seed %d, %s", seed, name)
		}
	}
}

// The memory check of a load sees only what the store has, so the keys on their way must be few.
func TestTheReaderStaysCloseToTheInserters(t *testing.T) {
	t.Parallel()
	const keys, valueBytes, inserters = 20_000, 1000, 4
	from := newBench(t)
	for i := range keys {
		from.set(0, fmt.Sprint("key:", i), strings.Repeat("v", valueBytes), store.NoExpire)
	}
	require.NoError(t, from.saver.Save(context.Background()))

	b := newBench(t)
	b.loader.inserters = inserters
	b.fs.Put("/data/dump.rdb", from.fs.Content("/data/dump.rdb"))
	var read, most int64
	_, err := b.loader.File(context.Background(), "/data/dump.rdb", LoadOptions{
		Library: func([]byte) error { return nil },
		Drop: func(slot.Slot) bool {
			read, most = read+1, max(most, read-b.store.DBSize(0))
			return false
		},
	})
	require.NoError(t, err)
	require.EqualValues(t, keys, b.store.DBSize(0))
	require.Positive(t, most)
	require.LessOrEqual(t, most*valueBytes, int64(insertBatches*insertBatchBytes))
}
