package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value"
)

// records is a store with hashes that compress, and a clock.
type records struct {
	*Store
	t      *testing.T
	now    int64
	fields int // those beyond the ninth have long values, which makes the hash a table
}

func newRecords(t *testing.T, fields int) *records {
	r := &records{Store: poisonedStore(t), t: t, now: 1e6, fields: fields}
	r.SetCompression(true)
	return r
}

func recordKey(id int) []byte { return fmt.Append(nil, "record:", id) }

func recordField(id, field, version int) (name, val []byte) {
	return fmt.Append(nil, "a_rather_long_field_name_", field), fmt.Appendf(nil, "%*d", 1+field/9*70, id*field+version)
}

func (r *records) with(id int, fn func(x *Txn, key []byte)) {
	var x Txn
	x.BeginKey(r.Store, r.now, recordKey(id))
	defer x.End()
	fn(&x, recordKey(id))
}

// write sets the first fields of a record as HSET does.
func (r *records) write(id, fields, version int) {
	r.with(id, recordWriter(id, fields, version))
}

func recordWriter(id, fields, version int) func(x *Txn, key []byte) {
	return func(x *Txn, key []byte) {
		v := value.Value{Encoding: value.Listpack}
		if e, ok := x.Lookup(key, 0); ok {
			v = e.Value()
			if v.Object != nil {
				x.EditEntry(e, key)
			}
		}
		edit := value.EditHash(v.Encoding, v.Payload, v.Object, 0, nil, value.UsualLimits())
		for field := range fields {
			edit.Set(recordField(id, field, version))
		}
		if enc, payload, o := edit.Result(); o != nil {
			x.SetObject(key, o, KeepTTL)
		} else if payload != nil {
			x.SetPayload(key, value.Hash, enc, payload, KeepTTL)
		}
	}
}

func (r *records) fill(n int) {
	for id := range n {
		r.write(id, r.fields, 0)
	}
}

// read checks a record whose first field has the given version, and reports whether it is compressed.
func (r *records) read(id, version int) (compressed bool) {
	r.with(id, func(x *Txn, key []byte) {
		e, ok := x.Lookup(key, 0)
		require.True(r.t, ok)
		require.Equal(r.t, r.fields, e.Len())
		require.Equal(r.t, r.fields > 9, e.Encoding().Reported() == value.Hashtable)
		v := e.Value()
		for field := range r.fields {
			name, want := recordField(id, field, version*(1-min(field, 1)))
			got, _ := value.HashOf(v.Encoding, v.Payload, v.Object, 0).Get(name, make([]byte, 20))
			if string(got) != string(want) {
				r.t.Fatalf("%s has %q instead of %q", name, got, want)
			}
		}
		compressed = e.SavedBytes() > 0
	})
	return compressed
}

// pass advances the clock and does the housekeeping of each tenth of a second.
func (r *records) pass(ms int) {
	for range ms / 100 {
		r.now += 100
		var x Txn
		x.BeginAll(r.Store, r.now)
		for stripe := range r.Stripes() {
			for r.RecompressDue(stripe) {
				x.Recompress(stripe, 32)
			}
			for more := r.CompressIdleDue(stripe); more; {
				more, _ = x.CompressIdle(stripe, 32)
			}
		}
		x.End()
	}
	withAll(r.Store, (*Txn).Check)
}

func eachHashForm(t *testing.T, test func(t *testing.T, r *records)) {
	for name, fields := range map[string]int{"listpack": 9, "table": 14} {
		t.Run(name, func(t *testing.T) { test(t, newRecords(t, fields)) })
	}
}

func TestOnlyIdleCollectionsAreCompressed(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n, written, read = 1000, 0, 1
		r.fill(n)
		plain := r.UsedBytes()
		for round := range 50 {
			r.write(written, 1, round)
			for range 100 {
				require.False(t, r.read(read, 0))
			}
			r.pass(100)
			if round < 19 {
				require.Zero(t, r.CompressionStats().Values)
			}
		}
		require.EqualValues(t, n-2, r.CompressionStats().Values)
		require.Less(t, r.UsedBytes(), plain/2)
		r.pass(2100)
		require.True(t, r.read(written, 49))
		require.True(t, r.read(read, 0))
	})
}

func TestFrequentReadsExpandAValueButAScanDoesNot(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 1000
		r.fill(n)
		r.pass(2100)
		for id := range n {
			require.True(t, r.read(id, 0))
		}
		r.pass(100)
		require.EqualValues(t, n, r.CompressionStats().Values)

		for _, limit := range []int64{r.UsedBytes(), 0} {
			r.SetCompressionLimit(limit)
			for range 1000 {
				r.read(7, 0)
			}
			r.pass(100)
			require.Equal(t, limit != 0, r.read(7, 0), "it is expanded unless memory is short")
		}
		r.pass(3200)
		require.Equal(t, CompressionStats{Values: n}, CompressionStats{Values: r.CompressionStats().Values, Backlog: r.CompressionStats().Backlog})
	})
}

func TestStringsInFrequentUseStayPlain(t *testing.T) {
	const n, written, read, appended = 1000, 0, 1, 2
	r := newRecords(t, 0)
	text := func(id, version int) []byte { return fmt.Appendf(nil, "%200d", id+version) }
	set := func(id, version int) {
		r.with(id, func(x *Txn, key []byte) { x.SetString(key, text(id, version), NoExpire) })
	}
	compressed := func(id int, want []byte) (is bool) {
		r.with(id, func(x *Txn, key []byte) {
			e, _ := x.Lookup(key, 0)
			require.Equal(t, want, e.Bytes(nil))
			is = e.SavedBytes() > 0
		})
		return is
	}
	for version := range 2 {
		for id := range n {
			set(id, version)
			require.True(t, compressed(id, text(id, version)), "a pass over all keys expands none")
		}
	}
	r.pass(2100)
	for round := range 40 {
		for range 500 {
			set(written, round)
			compressed(read, text(read, 1))
			compressed(appended, text(appended, 1))
		}
		r.pass(100)
		require.EqualValues(t, n-3, r.CompressionStats().Values)
	}
	r.with(appended, func(x *Txn, key []byte) { x.Append(key, []byte("!")) })
	r.pass(2100)
	require.True(t, compressed(written, text(written, 39)))
	require.True(t, compressed(read, text(read, 1)))
	require.False(t, compressed(appended, append(text(appended, 1), '!')))
}

func TestHashesWithFieldTimesAreCompressedAndExpire(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 3000
		r.fill(n)
		r.fields -= 2 // the last two expire
		expire := func(id, field int, at int64) {
			r.with(id, func(x *Txn, key []byte) {
				e, _ := x.Lookup(key, 0)
				v := e.Value()
				if v.Object != nil {
					x.EditEntry(e, key)
				}
				edit := value.EditHash(v.Encoding, v.Payload, v.Object, 0, nil, value.UsualLimits())
				name, _ := recordField(id, field, 0)
				edit.SetExpiry(name, at)
				if enc, payload, _ := edit.Result(); payload != nil {
					x.SetPayload(key, value.Hash, enc, payload, KeepTTL)
				}
				x.NoteFieldExpiry(key)
			})
		}
		start := r.now
		for id := range n / 2 { // still plain
			expire(id, r.fields, start+6000)
		}
		r.pass(2100)
		require.EqualValues(t, n, r.CompressionStats().Values)
		limit := r.UsedBytes() * 5 / 4
		r.SetCompressionLimit(limit)
		for id := range n {
			expire(id, r.fields, start+6000)
			expire(id, r.fields+1, start+5000)
			require.LessOrEqual(t, r.UsedBytes(), limit)
		}
		r.pass(2100)
		withAll(r.Store, func(x *Txn) {
			require.True(t, x.Copy(recordKey(0), []byte("copy"), 0) && x.Rename([]byte("copy"), recordKey(0)))
		})
		for _, left := range []int{1, 0} {
			r.pass(1000)
			for id := range n {
				r.with(id, func(x *Txn, key []byte) {
					e, _ := x.Lookup(key, 0)
					require.Equal(t, r.fields+left, e.Len())
					require.Len(t, x.ExpiredFields(), 1)
				})
				require.LessOrEqual(t, r.UsedBytes(), limit)
			}
		}
	})
}

func TestUpdatesNearTheLimitStayWithinIt(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 3000
		r.fill(n)
		r.pass(2100)
		for _, limit := range []int64{r.UsedBytes() * 11 / 10, r.UsedBytes() * 3 / 2} {
			r.SetCompressionLimit(limit)
			for id := range n {
				r.write(id, 1, 5)
				require.LessOrEqual(t, r.UsedBytes(), limit)
			}
		}
		r.read(n/2, 5)
	})
}

func TestAScriptThatUpdatesEveryRecordEndsWithinTheLimit(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 3000
		r.fill(n)
		r.pass(2100)
		limit := r.UsedBytes() * 5 / 4
		r.SetCompressionLimit(limit)
		var x Txn
		x.BeginAll(r.Store, r.now)
		for id := range n {
			recordWriter(id, 1, 5)(&x, recordKey(id))
		}
		x.End()
		require.LessOrEqual(t, r.UsedBytes(), limit)
		r.read(n/2, 5)
	})
}

func TestWritersKeepTheBacklogWithinItsBound(t *testing.T) {
	r := newRecords(t, 9)
	r.fill(16_000)
	require.Positive(t, r.CompressionStats().Values)
	for i := range r.stripes {
		require.LessOrEqual(t, r.stripes[i].backlog.bytes, int64(backlogMinBytes))
	}
}

// A slot move asks for HeldBytes before it ends each transaction.
func TestAGrowingListStaysWithinTheLimit(t *testing.T) {
	r, key := newRecords(t, 0), []byte("list")
	const limit = 1 << 20
	r.SetCompressionLimit(limit)
	withAll(r.Store, func(x *Txn) { x.SetObject(key, value.NewLargeList(), NoExpire) })
	for batch := range 200 {
		withAll(r.Store, func(x *Txn) {
			o, _ := x.Edit(key)
			for i := range 100 {
				o.(*value.LargeList).Push([]byte(element(100*batch+i, 150)), value.UsualLimits())
			}
			require.Positive(t, x.HeldBytes())
		})
		require.Less(t, r.UsedBytes(), int64(limit))
	}
}

func TestRenamedAndCopiedCollectionsAreCompressed(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 500
		r.fill(n)
		var x Txn
		x.BeginAll(r.Store, r.now)
		for id := range n {
			require.True(t, x.Rename(recordKey(id), recordKey(n+id)) && x.Copy(recordKey(n+id), recordKey(2*n+id), 0))
		}
		x.End()
		r.pass(2100)
		require.EqualValues(t, 2*n, r.CompressionStats().Values)
	})
}

func TestEstimateMatchesTheScanOfExistingCollections(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		r.SetCompression(false)
		r.fill(3000)
		for _, typ := range []value.Type{value.List, value.Stream} {
			o, _ := filledObject(typ, 200, 100)
			withAll(r.Store, func(x *Txn) { x.SetObject([]byte(typ.String()), o, NoExpire) })
		}
		require.Zero(t, r.CompressionStats())
		plain, estimate := r.UsedBytes(), r.EstimateCompression()
		r.SetCompression(true)
		r.pass(1200)
		require.InEpsilon(t, plain-r.UsedBytes(), estimate, 0.2)
		withAll(r.Store, func(x *Txn) {
			for _, key := range []string{"list", "stream"} {
				e, _ := x.Lookup([]byte(key), 0)
				v := e.Value()
				require.Greater(t, e.SavedBytes(), e.MemoryUsage(), key)
				require.Equal(t, v.MemBytes()+e.SavedBytes(), v.UncompressedBytes(), key)
			}
		})
	})
}

// Clones must stay readable after their nodes and the dictionary have lost all other users.
func TestCompressedNodesAgainstAModel(t *testing.T) {
	type clone struct {
		value.Object
		want []string
	}
	for _, typ := range []value.Type{value.List, value.Stream} {
		t.Run(typ.String(), func(t *testing.T) {
			r, random, key := newRecords(t, 0), rand.New(rand.NewPCG(1, uint64(typ))), []byte("key")
			o, model := filledObject(typ, 3000, 100)
			withAll(r.Store, func(x *Txn) { x.SetObject(key, o, NoExpire) })
			var clones []clone
			for serial := len(model) + 1; serial < 6000; serial++ {
				withAll(r.Store, func(x *Txn) {
					o, _ := x.Edit(key)
					switch op, i := random.IntN(1000), random.IntN(len(model)); {
					case op < 500:
						model = append(model, element(serial, random.IntN(200)))
						addElement(o, model[len(model)-1])
					case op < 980:
						if op < 700 { // an end
							i = op % 2 * (len(model) - 1)
						}
						removeElement(o, model[i])
						model = slices.Delete(model, i, i+1)
					case op < 983:
						clones = append(clones, clone{o.Clone(), slices.Clone(model)})
					case op < 986:
						x.Copy(key, []byte("copy"), 0)
						x.Rename([]byte("copy"), key)
					case op < 990:
						defragAll(x)
					case op < 993 && typ == value.Stream:
						taken := o.(*value.StreamLog).Trim(&value.StreamTrim{ByID: op%2 == 0, MinID: value.StreamID{Ms: serialOf(model[30])}, MaxLen: uint64(len(model) - 30)})
						require.EqualValues(t, 30, taken)
						model = model[30:]
					default:
						r.SetCompressionLimit(int64(op % 2))
					}
				})
				if serial%500 == 0 {
					r.SetCompression(false) // supersedes the dictionary
					r.SetCompression(true)
					r.pass(100)
				}
			}
			r.SetCompressionLimit(1)
			r.pass(100)
			withAll(r.Store, func(x *Txn) {
				e, _ := x.Lookup(key, 0)
				require.Equal(t, model, elementsOf(e.Object()))
				require.Zero(t, e.st.segmented(e.b).PendingNodes())
				require.Greater(t, e.SavedBytes(), e.MemoryUsage())
				x.Delete(key)
			})
			r.SetCompression(false)
			require.NotEmpty(t, clones)
			for _, c := range clones {
				require.Equal(t, c.want, elementsOf(c.Object))
				value.Release(c.Object)
			}
			require.Equal(t, CompressionStats{}, r.CompressionStats())
		})
	}
}

func TestAStagedListIsCompressedWhileItIsLoaded(t *testing.T) {
	r, list := newRecords(t, 0), value.NewLargeList()
	stage := pool.Stage{Pool: r.ObjectPool()}
	for serial := range 50_000 {
		list.Push([]byte(element(serial, 100)), value.UsualLimits())
		stage.Grown(value.Blocks(list))
		require.Less(t, list.MemBytes(), int64(2<<20))
	}
	stage.Clear()
	require.Zero(t, r.CompressionStats().Values)
}
