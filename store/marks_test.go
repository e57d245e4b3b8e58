package store

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// markedStore journals each write at the next position, as the dispatcher does.
type markedStore struct {
	*Store
	txn            Txn
	now            int64
	end, committed int64
}

func newMarkedStore(t *testing.T) *markedStore {
	s, err := New(Options{})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	s.TrackKeys(true)
	return &markedStore{Store: s, now: 1}
}

func (m *markedStore) write(f func(*Txn)) (mark int64) {
	m.txn.BeginAll(m.Store, m.now)
	defer m.txn.End()
	f(&m.txn)
	m.end++
	m.txn.SetMark(m.end, m.committed)
	return m.end
}

func (m *markedStore) set(key string) (mark int64) {
	return m.write(func(x *Txn) { x.SetString([]byte(key), []byte("1"), NoExpire) })
}

// need returns the uncommitted mark that a read in a slot must wait for, or 0.
func (m *markedStore) need(sl slot.Slot, read func(*Txn)) int64 {
	m.txn.Begin(m.Store, m.now, sl)
	defer m.txn.End()
	read(&m.txn)
	if mark, _ := m.txn.Mark(m.committed); mark > m.committed {
		return mark
	}
	return 0
}

func (m *markedStore) needOf(key string) int64 {
	return m.need(m.Slot([]byte(key)), func(x *Txn) { x.Lookup([]byte(key), 0) })
}

func TestChangeMarksOnlyItsKeys(t *testing.T) {
	key, other, list := []byte("{s}key"), []byte("{s}other"), []byte("{s}list")
	lookup := func(x *Txn, key []byte) Entry {
		e, _ := x.Lookup(key, 0)
		return e
	}
	for name, c := range map[string]struct {
		changed []byte
		change  func(*Txn)
	}{
		"set":           {key, func(x *Txn) { x.SetString(key, key, NoExpire) }},
		"create":        {[]byte("{s}new"), func(x *Txn) { x.SetString([]byte("{s}new"), key, NoExpire) }},
		"delete":        {key, func(x *Txn) { x.Delete(key) }},
		"evict":         {key, func(x *Txn) { x.Evict(key) }},
		"expire":        {key, func(x *Txn) { x.Advance(2000); x.Exists(key) }},
		"rename":        {key, func(x *Txn) { x.Rename(key, []byte("{s}new")) }},
		"edit a number": {key, func(x *Txn) { x.EditInt(lookup(x, key), key, 2) }},
		"amend":         {list, func(x *Txn) { x.AmendEntry(lookup(x, list), list) }},
		"after a read":  {key, func(x *Txn) { x.Exists(other); x.Persist(key) }},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarkedStore(t)
			m.committed = m.write(func(x *Txn) {
				x.SetInt(key, 1, 1000)
				x.SetInt(other, 1, NoExpire)
				x.SetObject(list, value.NewStream(), NoExpire)
			})
			mark := m.write(c.change)
			require.Equal(t, mark, m.needOf(string(c.changed)))
			require.Zero(t, m.needOf(string(other)))
			require.Zero(t, m.needOf("{s}absent"))
			require.Zero(t, m.need(m.Slot(key), func(x *Txn) { x.SelectDB(1); x.Exists(c.changed) }))
			require.Equal(t, mark, m.need(m.Slot(key), (*Txn).TrackKeyspace))
		})
	}
}

func TestChangesThatMarkOtherKeys(t *testing.T) {
	set := func(x *Txn, n int) {
		for i := range n {
			x.SetString([]byte("{t}"+strconv.Itoa(i)), nil, NoExpire)
		}
	}
	for name, change := range map[string]func(*Txn){
		"no key":        func(*Txn) {},
		"the keyspace":  func(x *Txn) { x.TrackKeyspace(); set(x, 1) },
		"the slot":      func(x *Txn) { x.TrackSlots([]slot.Slot{slot.OfString("s")}); set(x, 1) },
		"too many keys": func(x *Txn) { set(x, maxTrackedKeys+1) },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarkedStore(t)
			mark := m.write(change)
			require.Equal(t, mark, m.needOf("{s}key"))
		})
	}
}

func TestMarksWithoutTrackingApplyToTheStripe(t *testing.T) {
	m := newMarkedStore(t)
	tracked := m.set("{s}a")
	m.TrackKeys(false)
	require.Equal(t, tracked, m.needOf("{s}b"))
	untracked := m.set("{s}a")
	m.TrackKeys(true)
	require.Equal(t, untracked, m.needOf("{s}b"))
}

func TestReadOfTooManyKeysNeedsTheStripe(t *testing.T) {
	m := newMarkedStore(t)
	mark := m.set("{s}" + strconv.Itoa(maxTrackedKeys))
	require.Equal(t, mark, m.need(slot.OfString("s"), func(x *Txn) {
		for i := range maxTrackedKeys + 1 {
			x.Exists([]byte("{s}" + strconv.Itoa(i)))
		}
	}))
}

func TestCheckOfAWatchNeedsItsKey(t *testing.T) {
	m := newMarkedStore(t)
	var w Watch
	m.need(slot.OfString("k"), func(x *Txn) { x.Watch([]byte("k"), &w) })
	mark := m.set("k")
	require.Equal(t, mark, m.need(w.Slot(), func(x *Txn) { require.True(t, x.Changed(&w)) }))
}

func TestScanNeedsTheSlotsThatItSkips(t *testing.T) {
	m := newMarkedStore(t)
	require.NotEqual(t, m.Stripe(0), m.Stripe(slot.OfString("k")))
	m.committed = m.set("k")
	mark := m.write(func(x *Txn) { x.Delete([]byte("k")) })
	for range 2 { // the first scan records that the slot is empty
		require.Equal(t, mark, m.need(0, func(x *Txn) {
			x.TrackKeyspace()
			require.Zero(t, x.Scan(0, 10, nil, func(Entry) { t.Error("the store has a key") }))
		}))
	}
}

func TestRegroupingKeepsMarks(t *testing.T) {
	m := newMarkedStore(t)
	mark, before := m.set("a:1"), m.Slot([]byte("a:1"))
	groups, err := (*slot.Groups)(nil).WithLines([]string{"one a:"})
	require.NoError(t, err)
	regrouping := m.Regroup(groups)
	require.True(t, regrouping.Scan(func() bool { return true }))
	m.txn.BeginAll(m.Store, m.now)
	regrouping.Finish(&m.txn)
	m.txn.End()
	require.NotEqual(t, m.Stripe(before), m.Stripe(m.Slot([]byte("a:1"))))
	require.Equal(t, mark, m.needOf("a:1"))
}

func TestMarksMatchAModel(t *testing.T) {
	m, r, model := newMarkedStore(t), rand.New(rand.NewPCG(1, 2)), map[string]int64{}
	for range 20_000 {
		switch key := "{s}" + strconv.Itoa(r.IntN(500)); {
		case r.IntN(200) == 0:
			m.committed = min(m.end, m.committed+r.Int64N(300))
		case r.IntN(2) == 0:
			model[key] = m.set(key)
		case model[key] > m.committed:
			require.Equal(t, model[key], m.needOf(key))
		default:
			require.Zero(t, m.needOf(key))
		}
	}
}

func TestMarksOfAStripeAreBounded(t *testing.T) {
	m := newMarkedStore(t)
	const keys = 2 * markBucket * maxMarkBuckets
	marks := &m.stripes[m.Stripe(slot.OfString("s"))].marks
	for i := range keys {
		m.set("{s}" + strconv.Itoa(i))
		require.LessOrEqual(t, len(marks.byID.buckets), maxMarkBuckets)
	}
	for i := range keys {
		require.Greater(t, m.needOf("{s}"+strconv.Itoa(i)), int64(i))
	}
}
