package store_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// document returns about 400 bytes that compress only with a dictionary. Different kinds have nothing in common.
func document(r *rand.Rand, kind int) []byte {
	names, text := rand.New(rand.NewPCG(uint64(kind), 9)), []byte("{")
	for range 9 {
		text = fmt.Appendf(text, `"%016x_%016x":%d,`, names.Uint64(), names.Uint64(), r.IntN(1e7))
	}
	return append(text, '}')
}

func documentAt(kind, i int) (key, text []byte) {
	return fmt.Appendf(nil, "doc:%d:%d", kind, i), document(rand.New(rand.NewPCG(uint64(i), 1)), kind)
}

// writeDocuments returns the memory per key that it has added.
func writeDocuments(s *store.Store, kind, from, to int) int64 {
	var x store.Txn
	before := s.UsedBytes()
	for i := from; i < to; i++ {
		key, text := documentAt(kind, i)
		x.BeginKey(s, t0, key)
		x.SetString(key, text, store.NoExpire)
		x.End()
	}
	return (s.UsedBytes() - before) / int64(to-from)
}

func checkDocuments(t *testing.T, s *store.Store, kind, from, to int) {
	all(s, t0, func(x *store.Txn) {
		var want, got [][]byte // all results must be valid together
		for i := from; i < to; i++ {
			key, text := documentAt(kind, i)
			e, _ := x.Lookup(key, 0)
			want, got = append(want, text), append(got, e.Bytes(nil))
		}
		assert.Equal(t, want, got)
	})
}

func recompress(s *store.Store) {
	s.ReviewDictionaries()
	all(s, t0, func(x *store.Txn) {
		for stripe := range s.Stripes() {
			for s.RecompressDue(stripe) {
				x.Recompress(stripe, 50)
			}
		}
		x.Check()
	})
}

func compressing(t *testing.T) *store.Store {
	s := openWith(t, true)
	s.SetCompression(true)
	return s
}

func TestCompressionFollowsChangingData(t *testing.T) {
	const keys = 6000
	plain, s := writeDocuments(openWith(t, true), 0, 0, keys), compressing(t)
	for kind := range 3 {
		require.Less(t, writeDocuments(s, kind, 0, keys), plain/2, "kind %d", kind)
	}
	require.Less(t, writeDocuments(s, 0, keys, keys+100), plain/2, "an earlier kind is remembered")
	checkDocuments(t, s, 1, 0, keys)
	all(s, t0, func(x *store.Txn) { x.FlushAll(); x.ReclaimNow() })
	require.EqualValues(t, 1, s.CompressionStats().Dictionaries)
}

func TestCompressionOfMixedKinds(t *testing.T) {
	plain, s := openWith(t, true), compressing(t)
	var estimator store.CompressionEstimator
	var estimate int64
	for i := range 20_000 {
		writeDocuments(plain, i%30, i, i+1)
		writeDocuments(s, i%30, i, i+1)
		_, text := documentAt(i%30, i)
		estimate += estimator.Saving(&value.Value{Encoding: value.Raw, Payload: text})
	}
	require.Less(t, s.UsedBytes(), plain.UsedBytes()/2)
	require.InEpsilon(t, plain.UsedBytes()-s.UsedBytes(), estimate, 0.1)
}

func TestCompressionSwitch(t *testing.T) {
	const keys = 5000
	for _, noSlots := range []bool{false, true} {
		s := openWith(t, noSlots)
		writeDocuments(s, 0, 0, keys)
		plain, changes := s.UsedBytes(), s.Changes()
		s.SetCompression(true)
		require.True(t, s.CompressionStats().Scanning)
		recompress(s)
		require.Less(t, s.UsedBytes(), plain/2)
		require.Equal(t, changes, s.Changes())
		s.SetCompression(false)
		require.Greater(t, writeDocuments(s, 0, keys, keys+100), int64(400))
		checkDocuments(t, s, 0, 0, keys+100)
	}
}

func TestCompressionLeavesSomeValuesAlone(t *testing.T) {
	s, text, noise := compressing(t), bytes.Repeat(b("text"), 500), make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	all(s, t0, func(x *store.Txn) {
		x.SetString(b("noise"), noise, store.NoExpire)
		x.SetString(b("long"), make([]byte, 100_000), store.NoExpire)
		x.SetString(b("hll"), append(b("HYLL"), text...), store.NoExpire)
		x.SetString(b("bitmap"), append(make([]byte, 5000), 1), store.NoExpire)
		x.SetString(b("edited"), text, store.NoExpire)
		require.EqualValues(t, 1, s.CompressionStats().Values)
		require.Equal(t, len(text)+1, x.Append(b("edited"), b("!")))
		e, _ := x.Lookup(b("edited"), 0)
		require.Zero(t, new(store.CompressionEstimator).FurtherSaving(e))
	})
	s.SetCompression(false)
	s.SetCompression(true)
	recompress(s)
	require.Zero(t, s.CompressionStats().Values)
}

func TestCompressionRetiresWastefulDictionaries(t *testing.T) {
	const kinds, keys = 10, 1500
	s := compressing(t)
	for kind := range kinds {
		writeDocuments(s, kind, 0, keys)
		all(s, t0, func(x *store.Txn) {
			for i := range keys - 1 {
				x.Delete(fmt.Appendf(nil, "doc:%d:%d", kind, i))
			}
		})
		s.ReviewDictionaries()
	}
	require.GreaterOrEqual(t, s.CompressionStats().Dictionaries, int64(kinds-1))
	all(s, t0, func(x *store.Txn) {
		x.SetPayload(b("plain"), value.String, value.Raw, bytes.Repeat(b("text"), 5000), store.NoExpire)
	})
	recompress(s)
	require.Less(t, s.CompressionStats().SavedBytes, int64(10_000), "the pass skips plain strings")
	require.LessOrEqual(t, s.CompressionStats().Dictionaries, int64(2))
	for kind := range kinds {
		checkDocuments(t, s, kind, keys-1, keys)
	}
}

func TestCompressionWithConcurrentWriters(t *testing.T) {
	s := compressing(t)
	var writers sync.WaitGroup
	for kind := range 4 {
		writers.Go(func() {
			for range 4 {
				s.SetCompression(true)
				writeDocuments(s, kind, 0, 600)
				checkDocuments(t, s, kind, 0, 600)
				s.SetCompression(false)
			}
		})
	}
	writers.Wait()
	all(s, t0+10_000, func(x *store.Txn) {
		x.FlushAll()
		x.ReclaimNow()
		for stripe := range s.Stripes() {
			x.CompressIdle(stripe, 1<<10)
		}
	})
	recompress(s)
	require.Zero(t, s.CompressionStats())
}

func TestADictionaryExceedsItsShareOnlyIfItSavesMore(t *testing.T) {
	const limit, texts, textBytes = 32 << 20, 1500, 1000
	stats := func(copies int) store.CompressionStats {
		s, random := compressing(t), rand.NewChaCha8([32]byte{})
		s.SetCompressionLimit(limit)
		for i := range texts {
			text := make([]byte, textBytes)
			_, _ = random.Read(text)
			all(s, t0, func(x *store.Txn) {
				for c := range copies {
					x.SetString(fmt.Append(nil, i, ":", c), text, store.NoExpire)
				}
			})
		}
		return s.CompressionStats()
	}
	require.LessOrEqual(t, stats(3).Bytes, int64(limit/8))
	require.Greater(t, stats(20).SavedBytes, int64(15*texts*textBytes))
}

func TestAWastefulDictionaryIsFreedAfterTheLimitIsLowered(t *testing.T) {
	s, random := compressing(t), rand.NewChaCha8([32]byte{})
	for i := range 900 {
		text := make([]byte, 1000)
		_, _ = random.Read(text)
		all(s, t0, func(x *store.Txn) {
			for c := range 3 {
				x.SetString(fmt.Append(nil, i, ":", c), text, store.NoExpire)
			}
		})
	}
	recompress(s)
	require.Greater(t, s.CompressionStats().Bytes, int64(2<<20))
	s.SetCompressionLimit(16 << 20)
	recompress(s)
	require.Less(t, s.CompressionStats().Bytes, int64(1<<20))
}
