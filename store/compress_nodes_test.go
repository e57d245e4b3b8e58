package store

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// pinDictionaries appends elements to key with each of many dictionaries, which nothing else uses afterwards. It returns the elements.
func pinDictionaries(r *records, key []byte, perGeneration int) (model []string) {
	const generations, records = 40, 200
	for range generations {
		r.fill(records)
		r.pass(2100)
		withAll(r.Store, func(x *Txn) {
			o, _ := x.Edit(key)
			for range perGeneration {
				model = append(model, element(len(model)+1, 100))
				addElement(o, model[len(model)-1])
			}
		})
		r.pass(1100)
		withAll(r.Store, func(x *Txn) {
			for id := range records {
				x.Delete(recordKey(id))
			}
		})
		r.SetCompression(false) // supersedes the dictionary
		r.SetCompression(true)
	}
	require.Greater(r.t, r.CompressionStats().Dictionaries, int64(generations*4/5))
	return model
}

func TestListsAndStreamsReleaseWastefulDictionaries(t *testing.T) {
	for _, typ := range []value.Type{value.List, value.Stream} {
		t.Run(typ.String(), func(t *testing.T) {
			r, key := newRecords(t, 9), []byte("key")
			withAll(r.Store, func(x *Txn) { x.SetObject(key, emptyObject(typ), NoExpire) })
			model := pinDictionaries(r, key, 80)
			var clone value.Object
			withAll(r.Store, func(x *Txn) {
				o, _ := x.Edit(key)
				clone = o.Clone()
			})
			cloned, before := slices.Clone(model), r.UsedBytes()+r.CompressionStats().Bytes

			r.ReviewDictionaries()
			steps := 0
			for stripe := range r.Stripes() {
				for ; r.RecompressDue(stripe); steps++ {
					withAll(r.Store, func(x *Txn) { x.Recompress(stripe, 8) })
				}
			}
			require.Greater(t, steps, r.Stripes()+20, "the pass pauses within the value")
			require.Equal(t, cloned, elementsOf(clone))
			value.Release(clone)
			r.pass(1100)

			require.LessOrEqual(t, r.CompressionStats().Dictionaries, int64(1))
			require.Less(t, r.UsedBytes()+r.CompressionStats().Bytes, before)
			withAll(r.Store, func(x *Txn) {
				o, _ := x.Edit(key)
				require.Equal(t, model, elementsOf(o))
				for _, s := range model[:len(model)-1] { // a list finds them with its filters
					removeElement(o, s)
				}
				require.Equal(t, model[len(model)-1:], elementsOf(o))
				x.Delete(key)
			})
			r.SetCompression(false)
			require.Zero(t, r.CompressionStats().Values)
		})
	}
}

// Each dictionary saves more than its own size here, but the nodes also compress without one.
func TestAuditReleasesTheDictionariesThatAStreamDoesNotNeed(t *testing.T) {
	r, key := newRecords(t, 9), []byte("key")
	withAll(r.Store, func(x *Txn) { x.SetObject(key, emptyObject(value.Stream), NoExpire) })
	model := pinDictionaries(r, key, 1500)
	before := r.CompressionStats()
	require.Greater(t, before.SavedBytes, 2*before.Bytes)
	used := r.UsedBytes() + before.Bytes

	for range 2 { // the audit, and then the move
		r.ReviewDictionaries()
		r.pass(1100)
	}

	after := r.CompressionStats()
	require.LessOrEqual(t, after.Dictionaries, int64(1))
	require.Less(t, r.UsedBytes()+after.Bytes, used)
	withAll(r.Store, func(x *Txn) {
		o, _ := x.Edit(key)
		require.Equal(t, model, elementsOf(o))
	})
}

func TestMigrationOfNodesSurvivesEditsBetweenItsSteps(t *testing.T) {
	for _, typ := range []value.Type{value.List, value.Stream} {
		r, key := newRecords(t, 9), []byte("key")
		withAll(r.Store, func(x *Txn) { x.SetObject(key, emptyObject(typ), NoExpire) })
		model := pinDictionaries(r, key, 80)
		r.ReviewDictionaries()
		stripe := int(r.SpotOf(key).Slot & r.stripeMask)
		for r.RecompressDue(stripe) {
			withAll(r.Store, func(x *Txn) {
				x.Recompress(stripe, 1)
				o, _ := x.Edit(key)
				for ; len(model) > 1 && len(model)%150 != 0; model = model[1:] {
					removeElement(o, model[0])
				}
				if len(model) > 1 {
					removeElement(o, model[0])
					model = model[1:]
				}
				require.Equal(t, model, elementsOf(o))
			})
		}
		withAll(r.Store, (*Txn).Check)
	}
}
