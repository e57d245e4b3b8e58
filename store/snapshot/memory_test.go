package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func TestLevels(t *testing.T) {
	const limit = 800
	type retained = store.Retained
	for name, c := range map[string]struct {
		from, want level
		u          usage
	}{
		"below three quarters":       {relaxed, relaxed, usage{copied: 600}},
		"above three quarters":       {relaxed, pressed, usage{copied: 601}},
		"above the limit":            {relaxed, throttled, usage{copied: 801}},
		"within the margin":          {throttled, throttled, usage{copied: 701}},
		"below the margin":           {throttled, pressed, usage{copied: 700}},
		"drained":                    {throttled, relaxed, usage{}},
		"notes count":                {relaxed, throttled, usage{copied: 500, Retained: retained{Notes: 400}}},
		"flushed data":               {relaxed, relaxed, usage{Retained: retained{Entries: 9000, Shrunk: 9000}}},
		"flushed and loaded again":   {relaxed, throttled, usage{Retained: retained{Entries: 9000, Shrunk: 8000}}},
		"copies are always new":      {relaxed, throttled, usage{copied: 900, Retained: retained{Shrunk: 9000}}},
		"one large value":            {relaxed, pressed, usage{shared: 5000, Retained: retained{Blocks: 5000, Largest: 5000}}},
		"two large values":           {relaxed, throttled, usage{shared: 9000, Retained: retained{Blocks: 9000, Largest: 5000}}},
		"shared and still live":      {relaxed, relaxed, usage{shared: 9000}},
		"the clones of another user": {relaxed, relaxed, usage{Retained: retained{Blocks: 9000}}},
	} {
		require.Equal(t, c.want, c.from.after(c.u, limit), name)
	}
}

// digest describes a value and its expiry time.
func digest(typ value.Type, payload []byte, o value.Object, expireAt int64) string {
	sum := crc32.ChecksumIEEE(payload)
	add := func(b []byte) { sum = crc32.Update(sum, crc32.IEEETable, b) }
	switch typ {
	case value.List:
		q := value.ListOf(nil, o)
		for it := q.From(0, false); it.Next(); {
			add(it.Element())
		}
	case value.Hash:
		value.HashOf(value.Hashtable, nil, o, 0).Each(func(field, val []byte) bool {
			sum ^= crc32.Update(crc32.ChecksumIEEE(field), crc32.IEEETable, val)
			return true
		})
	default:
	}
	return fmt.Sprint(typ, " ", len(payload), " ", sum, "@", expireAt)
}

func digests(t *store.Txn) state {
	got := state{}
	for db := range t.EachDB {
		for sl := range slot.Slot(slot.Count) {
			if t.CountInSlot(sl) > 0 {
				t.EachInSlot(sl, func(e store.Entry) bool {
					got[fmt.Sprintf("%d/%s", db, e.Key())] = digest(e.Type(), e.Payload(), e.Object(), e.ExpireAt())
					return true
				})
			}
		}
	}
	return got
}

// reading is a lockstep snapshot that the test advances batch by batch.
type reading struct {
	t    *testing.T
	sp   *Snapshot
	in   *Stream
	got  state
	done bool
}

// next takes one batch. between runs while the reader holds it.
func (r *reading) next(between func()) {
	b, err := r.in.Next(context.Background())
	r.done = errors.Is(err, io.EOF)
	if r.done {
		return
	}
	require.NoError(r.t, err)
	between()
	for img := range b.All() {
		key := fmt.Sprintf("%d/%s", img.DB, img.Key)
		require.Empty(r.t, r.got[key], "%s came twice", key)
		require.Equal(r.t, slot.Of(img.Key), img.Slot)
		r.got[key] = digest(img.Type, img.Payload, img.Object, img.ExpireAt)
	}
}

// requireExact takes a snapshot, runs during after the cut, and requires that the reader gets the state at the cut.
func requireExact(t *testing.T, src *Source, limit int64, during func(*reading)) Progress {
	t.Helper()
	var want state
	sp, err := src.Begin(ForSave, nowMs, Options{MaxPreImageBytes: limit, Lockstep: true}, func(x *store.Txn) { want = digests(x) })
	require.NoError(t, err)
	r := &reading{t: t, sp: sp, got: state{}}
	require.NoError(t, sp.Read(context.Background(), false, func(in *Stream) error {
		r.in = in
		for during(r); !r.done; {
			r.next(func() {})
		}
		return nil
	}))
	complete(t, sp, r.got, want)
	require.Zero(t, sp.usage().Entries+sp.usage().Blocks+sp.usage().copied+sp.usage().shared)
	return sp.Progress()
}

func reclaimAll(s *store.Store) { all(s, func(x *store.Txn) { x.Reclaim(math.MaxInt32) }) }

func newList(elements int, element []byte) value.Object {
	l := value.NewLargeList()
	for range elements {
		l.Push(element, value.UsualLimits())
	}
	return l
}

// workload changes a keyspace at random.
type workload struct {
	s    *store.Store
	rng  *rand.Rand
	tag  string
	now  int64
	text []byte
}

const (
	workloadKeys  = 600
	workloadValue = 80 << 10 // the largest that it sets
)

func (w *workload) key() []byte {
	return fmt.Append(nil, w.tag, strings.Repeat("k", w.rng.IntN(2)*260), w.rng.IntN(workloadKeys/2))
}

func (w *workload) bytes(most int) []byte {
	at := w.rng.IntN(len(w.text) - most)
	return w.text[at : at+1+w.rng.IntN(most)]
}

func (w *workload) expiry() int64 {
	if w.rng.IntN(2) == 0 {
		return store.NoExpire
	}
	return w.now + w.rng.Int64N(4000)
}

func (w *workload) setField(o value.Object) value.Object {
	limits := &value.Limits{}
	e := value.NewHash(nil, limits)
	if o != nil {
		e = value.EditHash(value.Hashtable, nil, o, 0, nil, limits)
	}
	e.Set(w.bytes(2), w.bytes(300))
	_, _, o = e.Result()
	return o
}

func (w *workload) create(x *store.Txn, key []byte) {
	switch n := w.rng.IntN(40); {
	case n == 0:
		x.SetString(key, w.bytes(workloadValue), w.expiry())
	case n < 12:
		x.SetString(key, w.bytes(8<<10), w.expiry())
	case n < 16:
		x.SetObject(key, newList(1+w.rng.IntN(30), w.bytes(1000)), w.expiry())
	case n < 20:
		o := w.setField(nil)
		for range w.rng.IntN(60) {
			w.setField(o)
		}
		x.SetObject(key, o, w.expiry())
	case n < 23:
		x.SetInt(key, w.rng.Int64(), w.expiry())
	default:
		x.SetString(key, w.bytes(800), w.expiry())
	}
}

func (w *workload) edit(x *store.Txn, key []byte) {
	o, isObject := x.Edit(key)
	switch {
	case !isObject && w.rng.IntN(2) == 0:
		x.Append(key, w.bytes(500))
	case !isObject:
		x.SetRange(key, w.rng.IntN(100), w.bytes(100))
	case o.Type() == value.Hash:
		w.setField(o)
	default:
		q := value.ListOf(nil, o)
		q.Set(w.rng.IntN(q.Len()), w.bytes(1000), value.UsualLimits())
	}
}

func (w *workload) step() {
	var x store.Txn
	w.now++
	x.BeginAll(w.s, w.now)
	defer x.End()
	db, key := w.rng.IntN(2), w.key()
	x.SelectDB(db)
	switch op := w.rng.IntN(1000); {
	case op < 1:
		x.FlushAll()
	case op < 3:
		x.FlushDB(db)
	case op < 5:
		x.SwapDB(0, 1)
	case op < 9:
		x.Check()
	case op < 40:
		x.Reclaim(w.rng.IntN(200))
		x.ActiveExpire(w.rng.IntN(200))
		x.Defrag(w.rng.IntN(200))
	case op < 300:
		x.SetExpire(key, w.now+w.rng.Int64N(4000))
	case op < 360:
		x.Persist(key)
	case op < 420:
		x.Delete(key)
	case op < 460:
		x.Evict(key)
	case op < 540:
		x.Rename(key, w.key())
	case op < 560:
		x.Move(key, 1-db)
	case op < 580:
		x.Copy(key, key, 1-db)
	case op < 720:
		w.edit(&x, key)
	default:
		w.create(&x, key)
	}
}

// Writers that obey Throttle get an exact snapshot within a tiny limit, however seldom the reader runs.
func TestPointInTimeWithinATinyLimit(t *testing.T) {
	const limit = 64 << 10
	text := make([]byte, 2*workloadValue)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text)
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s, err := store.New(store.Options{PoolObjects: true, Databases: 2, Stripes: 4, HashSeed: [2]uint64{seed, 2}})
			require.NoError(t, err)
			defer s.Close()
			w := &workload{s: s, rng: rand.New(rand.NewPCG(seed, 1)), tag: []string{"", "{tag}"}[seed%2], now: nowMs, text: text}
			src := NewSource(s)
			waiting, waits := false, 0
			src.Throttle = func(on bool) { waiting = on }
			for range 3 {
				for i := range 3 * workloadKeys {
					update(s, i%2, string(w.key()), w.create)
				}
				requireExact(t, src, limit, func(r *reading) {
					for i := 0; i < 3000 && !r.done; i++ {
						if w.rng.IntN(200) == 0 {
							r.next(w.step)
						}
						for ; waiting && !r.done; waits++ {
							r.next(func() {})
						}
						u := r.sp.usage()
						require.LessOrEqual(t, u.extra(), limit+u.Largest)
						w.step()
					}
				})
				require.False(t, waiting)
			}
			require.Positive(t, waits)
			all(s, func(x *store.Txn) {
				x.Check()
				x.FlushAll()
				x.Reclaim(math.MaxInt32)
			})
			all(s, func(x *store.Txn) { x.Defrag(1) }) // frees the spare blocks
			require.Zero(t, s.UsedBytes())
			require.Zero(t, s.PoolStats().Blocks)
		})
	}
}

func TestUnchangedValuesAreNotCopied(t *testing.T) {
	const keys = 1000
	eachKey := func(change func(*store.Txn, []byte)) func(*store.Store) {
		return func(s *store.Store) {
			all(s, func(x *store.Txn) {
				for i := range keys {
					change(x, fmt.Append(nil, i))
				}
			})
		}
	}
	changes := map[string]func(*store.Store){
		"expire":  eachKey(func(x *store.Txn, key []byte) { x.SetExpire(key, nowMs+9) }),
		"persist": eachKey(func(x *store.Txn, key []byte) { x.Persist(key) }),
		"delete":  eachKey(func(x *store.Txn, key []byte) { x.Delete(key) }),
		"evict":   eachKey(func(x *store.Txn, key []byte) { x.Evict(key) }),
		"rename":  eachKey(func(x *store.Txn, key []byte) { x.Rename(key, append([]byte("new"), key...)) }),
		"flush":   func(s *store.Store) { all(s, func(x *store.Txn) { x.FlushAll() }); reclaimAll(s) },
		"mass expiry": func(s *store.Store) {
			all(s, func(x *store.Txn) {
				x.Advance(nowMs + 10)
				x.ActiveExpire(math.MaxInt32)
			})
		},
	}
	values := map[string]func(*store.Txn, []byte){
		"small string": func(x *store.Txn, key []byte) { x.SetString(key, make([]byte, 700), nowMs+5) },
		"large string": func(x *store.Txn, key []byte) { x.SetString(key, make([]byte, 10_000), nowMs+5) },
		"list":         func(x *store.Txn, key []byte) { x.SetObject(key, newList(10, make([]byte, 1000)), nowMs+5) },
	}
	for what, change := range changes {
		for kind, create := range values {
			if what == "rename" && kind == "small string" {
				continue // it is stored with its key, so renaming always copies it
			}
			t.Run(what+"/"+kind, func(t *testing.T) {
				s := newStore(t)
				eachKey(create)(s)
				size := s.UsedBytes()
				p := requireExact(t, NewSource(s), 0, func(*reading) {
					blocks := s.PoolStats().Block
					change(s)
					require.LessOrEqual(t, s.PoolStats().Block, blocks)
					if s.TotalKeys() == 0 {
						require.Zero(t, s.UsedBytes(), "what only the snapshot needs does not count toward maxmemory")
					}
				})
				require.Less(t, p.PreImageBytesPeak, size/8)
			})
		}
	}
}

func TestWritersWaitOnlyForNewMemory(t *testing.T) {
	const limit = 1 << 20
	overwrite := func(s *store.Store, keys, size int) {
		for i := range keys {
			set(s, 0, fmt.Sprint(i), string(bytes.Repeat([]byte{'x'}, size)), store.NoExpire)
		}
	}
	t.Run("one value may exceed the limit", func(t *testing.T) {
		s := newStore(t)
		overwrite(s, 2, 2*limit)
		requireExact(t, NewSource(s), limit, func(r *reading) {
			overwrite(s, 1, 2*limit)
			require.False(t, r.in.Throttling())
			overwrite(s, 2, 2*limit)
			require.True(t, r.in.Throttling())
		})
	})
	t.Run("flushed data counts when its room is used again", func(t *testing.T) {
		s := newStore(t)
		overwrite(s, 400, 10_000)
		requireExact(t, NewSource(s), limit, func(r *reading) {
			all(s, func(x *store.Txn) { x.FlushAll() })
			reclaimAll(s)
			overwrite(s, 50, 10_000)
			require.False(t, r.in.Throttling())
			overwrite(s, 200, 10_000)
			require.True(t, r.in.Throttling())
			<-r.sp.Pressure()
		})
	})
	t.Run("changes of a shared collection count", func(t *testing.T) {
		s := newStore(t)
		for i := range 8 {
			update(s, 0, fmt.Sprint(i), func(x *store.Txn, key []byte) { x.SetObject(key, newList(500, make([]byte, 1000)), store.NoExpire) })
		}
		change := func(elements int) {
			for i := range 8 {
				update(s, 0, fmt.Sprint(i), func(x *store.Txn, key []byte) {
					o, _ := x.Edit(key)
					for j, q := 0, value.ListOf(nil, o); j < elements; j++ {
						q.Set(j, bytes.Repeat([]byte{1}, 1000), value.UsualLimits())
					}
				})
			}
		}
		requireExact(t, NewSource(s), limit, func(r *reading) {
			change(1)
			require.False(t, r.in.Throttling())
			change(500)
			require.True(t, r.in.Throttling())
		})
	})
}

func TestStoppedReaderReleasesWritersAndMemory(t *testing.T) {
	stopReader(t, 20*time.Millisecond)
	for i := range 10 { // the timeout expires while a writer adds a pre-image
		stopReader(t, time.Duration(100+30*i)*time.Microsecond)
	}
}

func stopReader(t *testing.T, stallTimeout time.Duration) {
	t.Helper()
	s := newStore(t)
	src := NewSource(s)
	overwrite := func(from, to int) {
		for i := from; i < to; i++ {
			set(s, 0, fmt.Sprint(i), strings.Repeat("x", 10_000), store.NoExpire)
		}
	}
	overwrite(0, 200)
	sp, st, _ := cut(t, src, Options{MaxPreImageBytes: 64 << 10, StallTimeout: stallTimeout})
	for i := range 100 {
		update(s, 0, fmt.Sprint(i), func(x *store.Txn, key []byte) { x.Delete(key) })
	}
	overwrite(0, 200)
	src.AwaitRoom(nil)
	require.Positive(t, src.Throttled())
	_, err := st.Next(context.Background())
	require.ErrorIs(t, err, ErrStalled)
	require.Eventually(t, func() bool {
		reclaimAll(s)
		return sp.usage().Entries+sp.usage().Blocks == 0
	}, time.Minute, time.Millisecond)
	require.ErrorIs(t, sp.Run(context.Background()), ErrStalled)

	sp, st, want := cut(t, src, Options{})
	finish(t, sp, st, want)
}

// Without slots the walk visits each stripe once, so deleted keys must not wait for it to reach theirs.
func TestDeletedKeysDoNotAccumulateWithoutSlots(t *testing.T) {
	const keys, size, deletesPerBatch = 24_000, 2000, 40
	s, err := store.New(store.Options{Databases: 1, NoSlots: true})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	for i := range keys {
		set(s, 0, fmt.Sprint(i), strings.Repeat("v", size), store.NoExpire)
	}
	sp, err := NewSource(s).Begin(ForSave, nowMs, Options{Lockstep: true}, func(*store.Txn) {})
	require.NoError(t, err)
	var emitted, deleted int
	var peak int64
	require.NoError(t, sp.Read(context.Background(), false, func(in *Stream) error {
		for {
			b, err := in.Next(context.Background())
			if errors.Is(err, io.EOF) {
				return nil
			}
			require.NoError(t, err)
			emitted += b.Len()
			for end := deleted + deletesPerBatch; deleted < end; deleted++ {
				update(s, 0, fmt.Sprint(deleted), func(x *store.Txn, key []byte) { x.Delete(key) })
				set(s, 0, fmt.Sprint("new", deleted), strings.Repeat("v", size), store.NoExpire)
			}
			peak = max(peak, sp.usage().Entries)
		}
	}))
	require.Equal(t, keys, emitted)
	require.Less(t, peak, int64(2*backlogBytes))
}
