package info

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
	"github.com/sextantdb/sextant/store/value"
)

func (n *Node) registerKeyspace(s *stat.Section) {
	s.Rows("keys per database", func(emit func(name, value string)) {
		now := time.Now().UnixMilli()
		for db := range n.Store.Databases() {
			if n.Store.DBSize(db) == 0 { // a database with only hidden keys is listed: tools use the rows to find those in use
				continue
			}
			keys, expires := n.Store.VisibleCounts(db)
			emit("db"+strconv.Itoa(db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%d", keys, expires, n.Store.AvgTTL(db, now)))
		}
	})
}

// keySizes implements INFO keysizes, a power-of-two histogram of value lengths per database and type. To
// keep writes cheap, it scans the keyspace on request in short lock holds, so the result is not a
// point-in-time view.
type keySizes struct {
	n *Node

	mu      sync.Mutex
	last    []sizeRow // guarded by mu; of the last walk
	waiting []func()  // guarded by mu; at most one a client: whose walk has yet to begin
	walking bool      // guarded by mu
}

type sizeRow struct{ name, value string }

// sizeBuckets has room for zero and each power of two.
const sizeBuckets = 65

// sizes counts keys by type and bits.Len of their length.
type sizes map[value.Type]*[sizeBuckets]int64

func (k *keySizes) register(s *stat.Section) {
	s.Measured(k.measure)
	s.Rows("keys by type and length, each number that of keys from it to its double", func(emit func(name, value string)) {
		k.mu.Lock()
		rows := k.last
		k.mu.Unlock()
		for _, r := range rows {
			emit(r.name, r.value)
		}
	})
}

// measure calls done after the next full scan. It does not block.
func (k *keySizes) measure(done func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.waiting = append(k.waiting, done)
	if !k.walking {
		k.walking = true
		k.n.Go(k.run)
	}
}

// run scans until no request is waiting.
func (k *keySizes) run() {
	for {
		k.mu.Lock()
		served := k.waiting
		k.waiting = nil
		k.walking = len(served) > 0
		k.mu.Unlock()
		if len(served) == 0 {
			return
		}
		rows := k.walk()
		k.mu.Lock()
		k.last = rows
		k.mu.Unlock()
		for _, done := range served {
			done()
		}
	}
}

// walkStep is how many keys are looked at per lock hold.
const walkStep = 512

func (k *keySizes) walk() (rows []sizeRow) {
	s := k.n.Store
	for db := range s.Databases() {
		if s.DBSize(db) == 0 {
			continue
		}
		found := sizes{}
		for _, t := range value.Types() {
			if t.Info().SizesField != "" {
				found[t] = new([sizeBuckets]int64)
			}
		}
		for sl := range slot.Count {
			if k.n.Stopping() {
				return nil
			}
			if !s.Hidden(slot.Slot(sl)) {
				found.count(s, db, slot.Slot(sl))
			}
		}
		rows = found.rows(rows, db)
	}
	return rows
}

// count adds the keys of a slot.
func (z sizes) count(s *store.Store, db int, sl slot.Slot) {
	var t store.Txn
	for pos, more := uint64(0), true; more; more = pos != 0 {
		t.Begin(s, time.Now().UnixMilli(), sl)
		t.SelectDB(db)
		pos = t.WalkSlot(sl, pos, walkStep, func(e store.Entry) {
			if steps := z[e.Type()]; steps != nil {
				steps[bits.Len(uint(e.Len()))]++
			}
		})
		t.End()
	}
}

func (z sizes) rows(rows []sizeRow, db int) []sizeRow {
	for _, t := range slices.Sorted(maps.Keys(z)) { // the order of Redis 8
		var b strings.Builder
		for step, n := range z[t] {
			if n == 0 {
				continue
			}
			if b.Len() > 0 {
				b.WriteByte(',')
			}
			b.WriteString(bucketName(step) + "=" + strconv.FormatInt(n, 10))
		}
		if b.Len() > 0 {
			rows = append(rows, sizeRow{"db" + strconv.Itoa(db) + "_distrib_" + t.Info().SizesField, b.String()})
		}
	}
	return rows
}

// bucketName formats a bucket's lower bound: 0, 1, 2, 4 ... 512, 1K, 2K.
func bucketName(step int) string {
	if step == 0 {
		return "0"
	}
	exp := step - 1
	return strconv.Itoa(1<<(exp%10)) + []string{"", "K", "M", "G", "T", "P", "E"}[exp/10]
}
