package store

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// These tests treat every type of collection as a set of distinct strings that start with a serial number.

var objectTypes = []value.Type{value.Hash, value.Set, value.ZSet, value.List, value.Stream}

// largeOnly makes every collection an Object.
var largeOnly = &value.Limits{ListSize: -1, StreamBytes: 1024, StreamEntries: 20}

const serialDigits = 8

func element(serial, padding int) string {
	return fmt.Sprintf("%0*d", serialDigits, serial) + strings.Repeat(string(rune('a'+serial%26)), padding)
}

func serialOf(s string) uint64 {
	n, _ := strconv.ParseUint(s[:serialDigits], 10, 64)
	return n
}

func emptyObject(typ value.Type) (o value.Object) {
	switch typ {
	case value.Hash:
		e := value.NewHash(nil, largeOnly)
		e.Expect(1)
		_, _, o = e.Result()
	case value.Set:
		e := value.EditSet(0, nil, nil, nil, largeOnly)
		e.Expect(nil, 1)
		_, _, o = e.Result()
	case value.ZSet:
		o = value.NewLargeZSet()
	case value.List:
		o = value.NewLargeList()
	default:
		o = value.NewStream()
	}
	return o
}

func addElement(o value.Object, s string) {
	b, n := []byte(s), serialOf(s)
	switch o.Type() {
	case value.Hash:
		e := value.EditHash(value.Hashtable, nil, o, 0, nil, largeOnly)
		e.Set(b[:serialDigits], b[len(b)/2:])
		e.Set(b[:serialDigits], b[serialDigits:])
		if n%5 == 0 {
			e.SetExpiry(b[:serialDigits], 1e6+int64(n))
		}
	case value.Set:
		e := value.EditSet(value.Hashtable, nil, o, nil, largeOnly)
		e.Add(b)
	case value.ZSet:
		z := value.ZSetOf(nil, o)
		z.Put(b, float64(n), largeOnly)
		z.Put(b, float64(n%101), largeOnly)
	case value.List:
		if q := value.ListOf(nil, o); n%7 == 0 {
			q.Insert(q.Len()/2, b[len(b)/2:], largeOnly)
			q.Set((q.Len()-1)/2, b, largeOnly)
		} else {
			q.Push(b, n%2 == 0, largeOnly)
		}
	default:
		o.(*value.StreamLog).Append(value.StreamID{Ms: n}, [][]byte{{'f'}, b}, largeOnly)
	}
}

func removeElement(o value.Object, s string) {
	switch b := []byte(s); o.Type() {
	case value.Hash:
		e := value.EditHash(value.Hashtable, nil, o, 0, nil, largeOnly)
		e.Delete(b[:serialDigits])
	case value.Set:
		e := value.EditSet(value.Hashtable, nil, o, nil, largeOnly)
		e.Remove(b)
	case value.ZSet:
		z := value.ZSetOf(nil, o)
		if rank, _, _ := z.Rank(b); rank%2 == 0 {
			z.RemoveRange(rank, rank+1)
		} else {
			z.Remove(b)
		}
	case value.List:
		q := value.ListOf(nil, o)
		q.Remove(b, 1, false)
	default:
		o.(*value.StreamLog).Delete(value.StreamID{Ms: serialOf(s)})
	}
}

func elementsOf(o value.Object) (all []string) {
	add := func(b []byte) bool { all = append(all, string(b)); return true }
	switch o.Type() {
	case value.Hash:
		value.HashOf(value.Hashtable, nil, o, 0).Each(func(f, v []byte) bool { return add(slices.Concat(f, v)) })
	case value.Set:
		value.SetOf(value.Hashtable, nil, o).Each(add)
	case value.ZSet:
		z := value.ZSetOf(nil, o)
		for it := z.From(0, false); it.Next(); {
			if score, ok := z.Score(it.Member()); ok && score == it.Score() {
				add(it.Member())
			}
		}
	case value.List:
		q := value.ListOf(nil, o)
		for it := q.From(0, false); it.Next(); {
			add(it.Element())
		}
	default:
		for it := o.(*value.StreamLog).Range(value.StreamID{}, value.StreamMaxID, false); it.Next(); {
			_, v := it.Field()
			add(v)
		}
	}
	runtime.KeepAlive(o)
	slices.Sort(all)
	return all
}

func filledObject(typ value.Type, n, padding int) (o value.Object, all []string) {
	o = emptyObject(typ)
	for i := range n {
		all = append(all, element(i+1, padding))
		addElement(o, all[i])
	}
	return o, all
}

func poisonedStore(t *testing.T) *Store {
	s, err := New(Options{Stripes: 2, Databases: 1, PoolObjects: true})
	require.NoError(t, err)
	s.pool.Poison = true
	t.Cleanup(s.Close)
	return s
}

func withAll(s *Store, fn func(*Txn)) {
	var x Txn
	x.BeginAll(s, 1)
	defer x.End()
	fn(&x)
}

func defragAll(x *Txn) {
	for i := 0; i < 4; i++ {
		x.Defrag(math.MaxInt32)
	}
}

// cloneSink keeps the objects of a snapshot by key.
type cloneSink map[string]value.Object

func (k cloneSink) PreImage(img *Image) { k[string(img.Key)] = img.Object }

// A block that is freed too early shows as poison in a key or a snapshot; one that is never freed stays in the pool's count.
func TestObjectsOwnTheirBlocks(t *testing.T) {
	seeds, steps := uint64(5), 600
	if arena.Checked {
		steps = 150
	}
	if os.Getenv("SEXTANT_SOAK") != "" {
		seeds, steps = 40, 2000
	}
	for seed := range seeds {
		s, r := poisonedStore(t), rand.New(rand.NewPCG(seed, 1))
		var (
			model   = map[string][]string{} // the slices are never changed in place
			serial  int
			readers sync.WaitGroup
			finish  func() // ends the running snapshot
		)
		grow := func(o value.Object, all []string) []string {
			all = slices.Clone(all)
			longest := []int{10, 10, 100, 600, 9000}[r.IntN(5)]
			for range r.IntN(min(300, 100_000/longest)) {
				serial++
				all = append(all, element(serial, r.IntN(longest)))
				addElement(o, all[len(all)-1])
			}
			return all
		}
		cut := func(x *Txn) func() {
			sink, want := cloneSink{}, maps.Clone(model)
			sn := x.Cut(sink)
			return func() {
				for key := range want {
					require.True(t, sn.Walk(slot.OfString(key), new(WalkPos), math.MaxInt32, math.MaxInt32, sink.PreImage))
				}
				withAll(s, func(*Txn) { s.snap = nil }) // End without its walk over the empty slots
				readers.Go(func() {
					for key, all := range want {
						assert.True(t, slices.Equal(all, elementsOf(sink[key])), "seed %d: snapshot of %s", seed, key)
						value.Release(sink[key])
					}
				})
			}
		}
		for step := range steps {
			if finish != nil && r.IntN(20) == 0 {
				finish()
				finish = nil
			}
			name, other := strconv.Itoa(r.IntN(6)), strconv.Itoa(r.IntN(6))
			key := []byte(name)
			withAll(s, func(x *Txn) {
				e, found := x.Lookup(key, 0)
				if found {
					require.True(t, slices.Equal(model[name], elementsOf(e.Object())), "seed %d, step %d", seed, step)
				}
				switch op := r.IntN(100); {
				case !found || op < 2:
					o := emptyObject(objectTypes[r.IntN(len(objectTypes))])
					model[name] = grow(o, nil)
					x.SetObject(key, o, NoExpire)
				case op < 50:
					model[name] = grow(x.EditEntry(e, key), model[name])
					x.NoteFieldExpiry(key)
				case op < 64:
					o, share := x.EditEntry(e, key), r.Float64()*1.1
					model[name] = slices.DeleteFunc(slices.Clone(model[name]), func(s string) (gone bool) {
						gone = r.Float64() < share
						if gone {
							removeElement(o, s)
						}
						return gone
					})
				case op < 66:
					x.Delete(key)
					delete(model, name)
				case op < 68:
					x.SetObject(key, e.Object(), NoExpire)
				case op < 72 && name != other:
					x.Copy(key, []byte(other), 0)
					model[other] = model[name]
				case op < 75 && name != other:
					x.Rename(key, []byte(other))
					model[other] = model[name]
					delete(model, name)
				case op > 95:
					e.st.repackEntry(e.b)
				case op == 75:
					x.FlushAll()
					clear(model)
				case op < 84 && finish == nil:
					finish = cut(x)
				default:
					x.Reclaim(1 + r.IntN(100))
					x.eachStripe(func(st *stripe) { st.compaction.requested = true })
					x.Defrag(1 + r.IntN(500))
					s.ReleaseFree(math.MaxInt64)
				}
			})
		}
		if finish != nil {
			finish()
		}
		withAll(s, func(x *Txn) {
			for x.FlushAll(); x.Reclaim(3) > 0; {
			}
		})
		readers.Wait()
		require.Zero(t, s.PoolStats().Blocks, "seed %d", seed)
		require.Zero(t, s.UsedBytes(), "seed %d", seed)
	}
}

func TestVeryLargeObjectIsAttachedAndFreedInSteps(t *testing.T) {
	for _, typ := range objectTypes {
		s, key := poisonedStore(t), []byte("k")
		o, all := filledObject(typ, freeBudget+500, 4200)
		withAll(s, func(x *Txn) { x.SetObject(key, o, NoExpire) })
		require.Less(t, s.PoolStats().Block, o.MemBytes()/2, typ)
		clone := o.Clone()
		withAll(s, defragAll)
		require.Greater(t, s.PoolStats().Block, o.MemBytes()*9/10, typ)
		require.True(t, slices.Equal(all, elementsOf(o)), typ)

		withAll(s, func(x *Txn) { x.Delete(key) })
		require.EqualValues(t, 1, s.Stats().LazyPending, typ)
		require.Positive(t, s.UsedBytes(), typ)
		withAll(s, func(x *Txn) { require.Zero(t, x.Reclaim(freeBudget), typ) })
		require.Zero(t, s.UsedBytes(), typ)
		require.EqualValues(t, 1, s.Stats().LazyFreed, typ)
		require.True(t, slices.Equal(all, elementsOf(clone)), typ)
		value.Release(clone)
		require.Zero(t, s.PoolStats().Blocks, typ)
	}
}

func TestOnlyBackgroundFreesCountAsLazy(t *testing.T) {
	s, key := poisonedStore(t), []byte("k")
	put := func(elements, padding int) {
		o, _ := filledObject(value.Set, elements, padding)
		withAll(s, func(x *Txn) { x.SetObject(key, o, NoExpire); defragAll(x) })
	}
	reclaim := func(x *Txn) {
		for x.Reclaim(100) > 0 {
		}
	}
	put(200, 10)
	withAll(s, func(x *Txn) { x.SetString(key, key, NoExpire) })
	withAll(s, reclaim)
	require.Zero(t, s.Stats().LazyFreed, "an overwritten value")

	put(freeBudget+500, 4200)
	withAll(s, func(x *Txn) { x.FlushAll(); x.ReclaimNow() })
	require.Zero(t, s.UsedBytes())
	require.Zero(t, s.Stats().LazyFreed, "a synchronous flush")

	put(freeBudget+500, 4200)
	withAll(s, func(x *Txn) { x.FlushAll() })
	withAll(s, reclaim)
	require.EqualValues(t, 1, s.Stats().LazyFreed, "a flushed key that takes several steps counts once")
}

func TestUnreleasedCloneOutlivesTheStoreUntilItIsCollected(t *testing.T) {
	s := poisonedStore(t)
	o, all := filledObject(value.Hash, 500, 300)
	var clone value.Object
	withAll(s, func(x *Txn) {
		x.SetObject([]byte("k"), o, NoExpire)
		clone = o.Clone().Clone()
		x.Delete([]byte("k"))
	})
	s.Close()
	runtime.GC()
	require.Equal(t, all, elementsOf(clone))
	require.Eventually(t, func() bool { runtime.GC(); return s.arena.Mapped() == 0 }, time.Minute, time.Millisecond)
	require.Zero(t, s.PoolStats().Blocks)
}

func TestDefragReturnsTheHolesBetweenLargeValues(t *testing.T) {
	if arena.Checked {
		t.Skip("the checking arena has no slabs")
	}
	for _, typ := range append(objectTypes, value.String) {
		s := poisonedStore(t)
		const keys = 8000
		withAll(s, func(x *Txn) {
			for i := range keys {
				if key := fmt.Append(nil, i); typ == value.String {
					x.SetString(key, make([]byte, 2000), NoExpire)
				} else {
					o, _ := filledObject(typ, 2, 1000)
					x.SetObject(key, o, NoExpire)
				}
			}
			for i := range keys {
				if i%5 != 0 {
					x.Delete(fmt.Append(nil, i))
				}
			}
		})
		withAll(s, func(x *Txn) { require.True(t, x.Fragmented(s.UsedBytes()), typ) })
		withAll(s, defragAll)
		s.ReleaseFree(math.MaxInt64)
		withAll(s, (*Txn).Check)
		require.Less(t, len(s.stripes[0].objects), keys/8, "handles of %s", typ)
		k := s.Stats()
		require.Less(t, k.MappedBytes-k.FreeBytes, k.UsedBytes+3<<20, typ)
	}
}

// Eviction compacts only the stripes that are Fragmented, so holes in the Go heap must count before a walk has begun.
func TestDeletedHeadersCountAsFragmentation(t *testing.T) {
	s := poisonedStore(t)
	const keys = 200
	withAll(s, func(x *Txn) {
		for i := range keys {
			o, _ := filledObject(value.Stream, 1, 10)
			x.SetObject(fmt.Append(nil, "{tag}", i), o, NoExpire)
		}
		require.False(t, x.Fragmented(s.UsedBytes()))
		for i := range keys / 8 {
			x.Delete(fmt.Append(nil, "{tag}", i))
		}
		require.True(t, x.Fragmented(s.UsedBytes()))
		defragAll(x)
		require.False(t, x.Fragmented(s.UsedBytes()))
	})
}

// Without PoolObjects, a caller may keep an object and store it again.
func TestObjectsOutliveTheirKeysByDefault(t *testing.T) {
	for _, typ := range objectTypes {
		s, err := New(Options{Stripes: 1})
		require.NoError(t, err)
		s.pool.Poison = true
		o, all := filledObject(typ, 50, 300)
		for i := range 100 {
			withAll(s, func(x *Txn) { x.SetObject(fmt.Append(nil, i), o, NoExpire) })
		}
		for i := range 99 {
			withAll(s, func(x *Txn) { x.Delete(fmt.Append(nil, i)) })
		}
		withAll(s, defragAll)
		withAll(s, func(x *Txn) {
			stored, _ := x.Edit([]byte("99"))
			require.Same(t, o, stored)
		})
		withAll(s, (*Txn).Check)
		s.Close()
		require.Equal(t, all, elementsOf(o), typ)
	}
}

func TestLargeCollectionsAreDecodedIntoThePool(t *testing.T) {
	for _, typ := range objectTypes {
		s := poisonedStore(t)
		o, all := filledObject(typ, 5000, 200)
		dump := rdb.AppendPayload(nil, &rdb.Value{Type: typ, Encoding: o.Encoding(), Object: o}, rdb.WriterOptions{})
		record := slices.Concat(dump[:1], []byte("\x01k"), dump[1:len(dump)-10])
		file := slices.Concat([]byte("REDIS0012"), record, record, record[:len(record)/2])
		r := rdb.NewReader(bytes.NewReader(file), rdb.ReaderOptions{Databases: 1, Pool: s.ObjectPool()})

		var stored, skipped, truncated rdb.Record
		require.NoError(t, r.Next(&stored))
		one := s.PoolStats().Block
		require.Greater(t, one, int64(5000*200), typ)
		withAll(s, func(x *Txn) { x.SetObject(stored.Key, stored.Value.Object, NoExpire) })
		require.NoError(t, r.Next(&skipped))
		require.Error(t, r.Next(&truncated))
		r.Release()
		require.Equal(t, one, s.PoolStats().Block, typ)
		require.Equal(t, all, elementsOf(stored.Value.Object), typ)
	}
}

func TestLargeVectorSetIsDecodedIntoThePool(t *testing.T) {
	const elements, attributeBytes = 2000, 500
	s, set := poisonedStore(t), value.NewVectors(value.VectorConfig{Dim: 2, M: value.VectorMinM})
	for i := range elements {
		set.Put([]byte{byte(i), byte(i >> 8)}, []float32{100, float32(i)}, make([]byte, attributeBytes), 4)
	}
	dump := rdb.AppendPayload(nil, &rdb.Value{Type: value.VectorSet, Encoding: set.Encoding(), Object: set}, rdb.WriterOptions{})
	record := slices.Concat(dump[:1], []byte("\x01k"), dump[1:len(dump)-10])
	file := slices.Concat([]byte("REDIS0012"), record, record[:len(record)/2])
	r := rdb.NewReader(bytes.NewReader(file), rdb.ReaderOptions{Databases: 1, Pool: s.ObjectPool()})

	var stored, truncated rdb.Record
	require.NoError(t, r.Next(&stored))
	one := s.PoolStats().Block
	require.Greater(t, one, int64(elements*attributeBytes))
	withAll(s, func(x *Txn) { x.SetObject(stored.Key, stored.Value.Object, NoExpire) })
	require.Error(t, r.Next(&truncated))
	r.Release()
	require.Equal(t, one, s.PoolStats().Block)
	require.Equal(t, dump, rdb.AppendPayload(nil, &stored.Value, rdb.WriterOptions{}))
}
