package timeseries

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"runtime"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Scope is the part of one node's keys that a query reads.
type Scope struct {
	Store *store.Store
	// Txn is set if the caller holds all stripes. Otherwise the query holds one at a time, and briefly.
	Txn *store.Txn
	DB  int
	Now int64
	// Slots is nil on a standalone server.
	Slots *slot.Set
	// Open says that the slots migrate key by key.
	Open bool
	// Fold says that the entry node can reduce the cells of a group; see group.go.
	Fold bool
	// Admit is called for each selected key. It reports whether to include the key, or ends the query with an error.
	Admit func(key []byte) (bool, error)
	// Reserve counts memory, or ends the query with an error.
	Reserve func(bytes int64) error
	// BecomeLong, if set, is called once if the query has much work. It may wait, and no stripe is held.
	BecomeLong func()
}

const (
	// lockedSamples is about how many samples a query decodes in one hold of a stripe. It reads a longer series from a clone.
	lockedSamples = 8 << 10
	// longWork is the work of a long query, in samples.
	longWork = 256 << 10
	// keyWork is what looking a key up costs, in samples.
	keyWork = 32
	// seenBytes is the memory of a candidate and of its entry in collector.seen.
	seenBytes = 48
)

// collector runs a query on one node. Its result is a record for each series: the key, the labels that the reply needs, and
// the rows, each after its 32-bit length. A row has a time and its values in 64 bits each. All numbers are little-endian.
type collector struct {
	*Query
	Scope
	ctx context.Context
	txn *store.Txn

	seen     map[string]struct{} // the keys of the current stripe
	work     int                 // in the current hold of the stripe
	worked   int                 // in the earlier holds
	key      []byte
	reader   series.Reader
	result   []byte
	groups   map[string]*group // by the value of the label; nil unless the collector folds
	reserved int               // the capacity of result that has been counted
}

// Collect returns the records of the series in a scope. A series that exists throughout has exactly one.
func (q *Query) Collect(ctx context.Context, scope Scope) ([]byte, error) {
	c := &collector{Query: q, Scope: scope, ctx: ctx, txn: cmp.Or(scope.Txn, new(store.Txn)), seen: map[string]struct{}{}}
	// The entry node drops the second record of a key that has migrated meanwhile, which it could not do with a cell.
	if c.Fold && !c.Open && c.reducer != series.NoAggregator {
		c.groups = map[string]*group{}
	}
	if c.Txn != nil {
		defer c.Txn.SetView(c.Txn.View())
	}
	for stripe := range c.Store.Stripes() {
		if !c.Store.MayHaveSeries(stripe) {
			continue
		}
		if err := c.collectStripe(stripe); err != nil {
			return nil, err
		}
	}
	err := c.appendGroups()
	return c.result, err
}

// lock begins a hold that neither expires nor touches keys.
func (c *collector) lock(stripe int) {
	if c.Txn == nil {
		c.worked += c.work
		c.expect(0)
		c.txn.BeginStripe(c.Store, c.Now, stripe)
		c.txn.SelectDB(c.DB)
		c.txn.ExpectReads()
	}
	c.txn.SetView(store.ViewReplica)
	c.work = 0
}

// expect calls BecomeLong if the work so far and the next samples amount to a long query. REQUIRES: no stripe is held.
func (c *collector) expect(samples int) {
	if c.BecomeLong != nil && c.worked+samples >= longWork {
		c.BecomeLong()
		c.BecomeLong = nil
	}
}

func (c *collector) unlock() {
	if c.Txn == nil && c.txn.Open() {
		c.txn.End()
	}
}

func (c *collector) collectStripe(stripe int) error {
	c.lock(stripe)
	defer c.unlock()
	candidates := c.txn.AppendLabeled(nil, stripe, c.filter)
	if len(candidates) == 0 {
		return nil
	}
	held := int64(len(candidates)) * seenBytes
	if err := c.Reserve(held); err != nil {
		return err
	}
	clear(c.seen)
	for _, listing := range candidates {
		if c.work >= lockedSamples || !c.txn.Open() {
			c.unlock()
			runtime.Gosched() // an event loop may share the processor
			if err := c.ctx.Err(); err != nil {
				return err
			}
			c.lock(stripe)
		}
		if err := c.collectKey(listing.Key); err != nil {
			return err
		}
	}
	return c.Reserve(-held)
}

// collectKey may end the hold.
func (c *collector) collectKey(key string) error {
	c.work += keyWork
	c.key = append(c.key[:0], key...)
	sl := c.Store.Slot(c.key)
	if _, repeated := c.seen[key]; repeated || c.Slots != nil && !c.Slots.Has(sl) {
		return nil
	}
	if !c.txn.Holds(sl) { // the key groups have changed
		return resp.ErrTryAgain
	}
	e, found := c.txn.Lookup(c.key, store.NoTouch|store.NoStats)
	s, absent := seriesIn(e, found)
	if absent != "" || !c.filter.Matches(s.Labels) {
		return nil
	}
	c.seen[key] = struct{}{}
	if admitted, err := c.Admit(c.key); !admitted {
		return err
	}
	name, hasGroup := s.Labels.Get(c.groupBy)
	if c.reducer != series.NoAggregator && !hasGroup {
		return nil
	}
	samples := c.samplesToDecode(s)
	long := c.kind == ranges && (samples > lockedSamples || c.rows.Empty)
	sourceElsewhere := c.latest && s.HasSource && !c.txn.Holds(c.Store.Slot([]byte(s.Source)))
	if (long || sourceElsewhere) && c.Txn == nil {
		clone := e.Object().Clone()
		defer value.Release(clone)
		s = value.SeriesOf(clone)
		c.unlock()
		if long {
			c.expect(samples)
		}
	}
	latest, hasLatest, err := c.openBucket(s)
	if err != nil {
		return err
	}
	c.result = appendPart(appendPart(c.result, key), string(c.neededLabels(s.Labels)))
	start := len(c.result)
	c.result = appendPart(c.result, "")
	c.work += samples
	err = c.appendRows(s, latest, hasLatest)
	if c.groups != nil && err == nil {
		err = c.fold(name, start+lengthBytes)
	}
	binary.LittleEndian.PutUint32(c.result[start:], uint32(len(c.result)-start-lengthBytes))
	return cmp.Or(err, c.count())
}

// samplesToDecode bounds the work for one series.
func (q *Query) samplesToDecode(s *series.Series) (n int) {
	if q.kind != ranges {
		return 0
	} else if q.rows.Empty || slices.Contains(q.rows.Aggregators, series.TimeWeighted) { // they also read outside the range
		return s.Stored()
	}
	chunks := s.Chunks()
	first := sort.Search(len(chunks), func(i int) bool { return chunks[i].Time >= q.rows.From })
	for i := first; i < len(chunks) && chunks[i].First.Time <= q.rows.To; i++ {
		n += int(chunks[i].Count)
	}
	return n
}

// openBucket returns the sample that LATEST adds. If s is a clone, it locks the stripe of the source.
func (c *collector) openBucket(s *series.Series) (x series.Sample, exists bool, err error) {
	if !c.latest || !s.HasSource {
		return x, false, nil
	}
	l := ruleKeys{txn: c.txn, series: s}
	if c.Slots != nil {
		l.slotOf = c.Store.Slot
	}
	if !l.mayLink(s.Source) {
		return x, false, nil
	}
	source := []byte(s.Source)
	if !c.txn.Open() {
		c.lock(c.Store.Stripe(c.Store.Slot(source)))
		defer c.unlock()
	}
	if !c.txn.Holds(c.Store.Slot(source)) || c.Open && !c.txn.Exists(source) {
		return x, false, resp.ErrTryAgain
	}
	x, exists = l.latest()
	return x, exists, nil
}

// neededLabels returns those that the entry node needs for the reply.
func (c *collector) neededLabels(all series.Labels) series.Labels {
	if c.reducer != series.NoAggregator {
		if text, found := all.Get(c.groupBy); found {
			return series.Labels(series.AppendLabel(nil, c.groupBy, text))
		}
	} else if c.allLabels || len(c.shown) > 0 {
		return all
	}
	return ""
}

func (c *collector) appendRows(s *series.Series, latest series.Sample, hasLatest bool) error {
	if c.kind == lastSamples {
		if !hasLatest {
			latest, hasLatest = s.Last()
		}
		if hasLatest {
			c.result = series.AppendRaw(c.result, latest)
		}
	}
	if c.kind != ranges {
		return nil
	}
	c.reader.Begin(s, &c.rows)
	defer c.reader.Close()
	if hasLatest {
		c.reader.Include(latest)
	}
	for width := c.rows.Width(); ; {
		done, err := c.reader.Step()
		if err != nil {
			return errorOf(err)
		}
		for i, time := range c.reader.Times {
			c.result = binary.LittleEndian.AppendUint64(c.result, uint64(time))
			for _, f := range c.reader.Values[i*width:][:width] {
				c.result = binary.LittleEndian.AppendUint64(c.result, math.Float64bits(f))
			}
		}
		if err = cmp.Or(c.count(), c.ctx.Err()); done || err != nil {
			return err
		}
	}
}

// count reserves the growth of the result.
func (c *collector) count() error {
	grown := cap(c.result) - c.reserved
	if grown == 0 {
		return nil
	}
	c.reserved = cap(c.result)
	return c.Reserve(int64(grown))
}

const lengthBytes = 4

func appendPart(dst []byte, part string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(part))), part...)
}
