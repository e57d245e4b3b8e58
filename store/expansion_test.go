package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value"
)

// eachSetting runs a test with compression on, and with compression turned off after the test has called toggle.
func eachSetting(t *testing.T, test func(t *testing.T, toggle func(*records))) {
	for _, on := range []bool{true, false} {
		t.Run(fmt.Sprint("on=", on), func(t *testing.T) {
			test(t, func(r *records) {
				r.pass(2100)
				r.SetCompressionLimit(r.UsedBytes())
				r.SetCompression(on)
				if !on {
					r.SetCompressionLimit(0)
				}
				r.ReviewDictionaries()
			})
		})
	}
}

func TestOneCommandExpandsFewNodes(t *testing.T) {
	const n, padding, every = 8000, 1000, 3
	eachSetting(t, func(t *testing.T, toggle func(*records)) {
		for _, typ := range []value.Type{value.List, value.Stream} {
			r, o, key := newRecords(t, 0), emptyObject(typ), []byte("key")
			var removed, kept []string
			for serial := 1; serial <= n; serial++ {
				s := element(serial, padding)
				if serial%every != 0 {
					kept = append(kept, s)
				} else {
					removed = append(removed, s)
					if typ == value.List {
						s = removed[0]
					}
				}
				addElement(o, s)
			}
			withAll(r.Store, func(x *Txn) { x.SetObject(key, o, NoExpire) })
			toggle(r)
			withAll(r.Store, func(x *Txn) {
				o, _ := x.Edit(key)
				before := o.MemBytes()
				if typ == value.List {
					q := value.ListOf(nil, o)
					require.Equal(t, len(removed), q.Remove([]byte(removed[0]), 0, false))
				} else {
					for _, s := range removed {
						removeElement(o, s)
					}
				}
				require.Less(t, o.MemBytes(), before+pool.MaxExpandedBytes*5/4, typ)
				require.Equal(t, kept, elementsOf(o))
			})
		}
	})
}

func TestAScriptExpandsFewValues(t *testing.T) {
	const n, padding = 4000, 1000
	str := func(x *Txn, id int) { x.SetString(recordKey(id), []byte(element(id, padding)), NoExpire) }
	record := func(x *Txn, id int) { recordWriter(id, 14, 5)(x, recordKey(id)) }
	for name, c := range map[string]struct{ create, edit func(x *Txn, id int) }{
		"APPEND": {str, func(x *Txn, id int) { x.Append(recordKey(id), []byte("!")) }},
		"BITOP": {str, func(x *Txn, id int) {
			text, _ := x.ReplaceString(recordKey(id), padding)
			copy(text, element(id, padding))
		}},
		"SET":  {str, str},
		"HSET": {record, record},
		"LSET": {
			func(x *Txn, id int) {
				if id%10 == 0 {
					o, _ := filledObject(value.List, 20, padding)
					x.SetObject(recordKey(id), o, NoExpire)
				}
			},
			func(x *Txn, id int) {
				if o, ok := x.Edit(recordKey(id)); ok {
					q := value.ListOf(nil, o)
					for i := range q.Len() {
						q.Set(i, []byte(element(id, padding)), largeOnly)
					}
				}
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSetting(t, func(t *testing.T, toggle func(*records)) {
				r := newRecords(t, 0)
				for id := range n {
					r.with(id, func(x *Txn, _ []byte) { c.create(x, id) })
				}
				toggle(r)
				if name == "SET" && !r.Compresses() {
					return // these are new values
				}
				most := r.UsedBytes() + 2*maxEditedBytes + 2*reliefStepBytes // an appended string has spare room
				withAll(r.Store, func(x *Txn) {
					for id := range n {
						x.NextCommand()
						c.edit(x, id)
					}
					require.Less(t, x.UsedBytes(), most)
					x.Check()
				})
			})
		})
	}
}

func TestEditsAfterTurningOffExpandOnlyWhileMemoryIsFree(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 3000
		r.fill(n)
		r.pass(2100)
		limit := r.UsedBytes() * 3 / 2
		r.SetCompression(false)
		r.SetCompressionLimit(limit)
		r.write(0, 1, 5)
		r.pass(2100)
		require.False(t, r.read(0, 5))
		for id := range n {
			r.write(id, 1, 5)
			require.LessOrEqual(t, r.UsedBytes(), limit)
		}
		r.read(n-1, 5)
		require.Greater(t, r.CompressionStats().Values, int64(n/2))
		r.SetCompressionLimit(1)
		r.write(n, r.fields, 0)
		require.False(t, r.read(n, 0), "a new value")

		withAll(r.Store, func(x *Txn) {
			x.FlushAll()
			x.ReclaimNow()
		})
		r.ReviewDictionaries()
		require.False(t, r.codec.Active())
	})
}

func TestEditsAfterTurningOffExpandIfEvictionMakesRoom(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n = 12000
		r.fill(n)
		r.pass(2100)
		r.SetCompression(false)
		r.SetCompressionLimit(r.UsedBytes())
		staysCompressed := func(id int, policy Policy, standby bool) bool {
			r.SetEviction(policy, 10, 1)
			r.SuspendEviction(standby)
			r.write(id, 1, 5)
			r.pass(2100)
			return r.read(id, 5)
		}
		require.True(t, staysCompressed(n-1, VolatileLRU, false))
		require.True(t, staysCompressed(n-2, AllKeysLRU, true))
		require.False(t, staysCompressed(n-3, AllKeysLRU, false))

		most := r.UsedBytes() + 3*maxEditedBytes/2
		withAll(r.Store, func(x *Txn) {
			for id := range n {
				x.NextCommand()
				recordWriter(id, 1, 5)(x, recordKey(id))
			}
			require.Less(t, x.UsedBytes(), most, "one script")
		})
	})
}

func TestAReplacedStringIsPlainAfterTurningOff(t *testing.T) {
	r := newRecords(t, 0)
	set := func(x *Txn, key []byte) { x.SetString(key, []byte(strings.Repeat("a record ", 100)), NoExpire) }
	r.with(0, set)
	r.with(1, set)
	require.EqualValues(t, 2, r.CompressionStats().Values)
	r.SetCompression(false)
	r.SetCompressionLimit(1)
	r.with(0, set)
	r.pass(2100)
	require.EqualValues(t, 1, r.CompressionStats().Values)
}

// writeExpiring stores a record whose first field expires at the given time.
func (r *records) writeExpiring(id int, at int64) {
	edit := value.EditHash(value.Listpack, nil, nil, 0, nil, value.UsualLimits())
	for field := range r.fields {
		edit.Set(recordField(id, field, 0))
	}
	name, _ := recordField(id, 0, 0)
	edit.SetExpiry(name, at)
	enc, payload, _ := edit.Result()
	r.with(id, func(x *Txn, key []byte) { x.SetPayload(key, value.Hash, enc, payload, NoExpire) })
}

func TestOneCommandThatMeetsExpiredFieldsExpandsNoHash(t *testing.T) {
	eachSetting(t, func(t *testing.T, toggle func(*records)) {
		const n = 1000
		r := newRecords(t, 9)
		for id := range n {
			r.writeExpiring(id, r.now+5000)
		}
		toggle(r)
		before := r.UsedBytes()
		var x Txn
		x.BeginAll(r.Store, r.now+5000)
		defer x.End()
		for id := range n {
			require.True(t, x.Exists(recordKey(id)))
		}
		require.Len(t, x.ExpiredFields(), n)
		require.Less(t, x.UsedBytes(), before*11/10)
	})
}

func TestALookupThatDropsFieldsLeavesNoCompressionFlag(t *testing.T) {
	const n = 1000
	r := newRecords(t, 9)
	for id := range n {
		r.writeExpiring(id, r.now+5000)
	}
	r.pass(2100)
	require.Greater(t, r.CompressionStats().Values, int64(n/2))
	var x Txn
	x.BeginAll(r.Store, r.now+5000)
	defer x.End()
	for id := range n {
		_, ok := x.Lookup(recordKey(id), 0)
		require.True(t, ok)
		require.False(t, x.found.wasCompressed, "later writes reuse this place")
	}
}

// Compaction and COPY move the blocks whose padding has the filters.
func TestSearchesFindEveryElementOfACompressedList(t *testing.T) {
	r, key, list := newRecords(t, 0), []byte("list"), value.NewLargeList()
	var all [][]byte
	for i := range 3000 {
		all = append(all, []byte(element(i, 20+i%400+i%500/499*9000)))
		if i%7 == 0 {
			all[i] = fmt.Append(nil, i*1000)
		}
		list.Push(all[i], value.UsualLimits())
	}
	withAll(r.Store, func(x *Txn) { x.SetObject(key, list, NoExpire) })
	r.pass(2100)
	withAll(r.Store, func(x *Txn) {
		x.Copy(key, []byte("copy"), 0)
		defragAll(x)
		o, _ := x.Edit([]byte("copy"))
		q := value.ListOf(nil, o)
		for i, s := range all {
			require.Equal(t, i, q.Index(0, len(all), s, false))
			require.Equal(t, i, q.Index(len(all)-1, len(all), s, true))
			found := -1
			q.Matches(s, len(all), i%2 == 0, func(at int) bool { found = at; return true })
			require.Equal(t, i, found)
		}
		for i := 0; i < len(all); i += 50 {
			require.Equal(t, 1, q.Remove(all[i], 0, i%100 == 0))
		}
	})
}
