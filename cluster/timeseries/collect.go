package timeseries

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"runtime"
	"slices"
	"sort"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Scope is the part of one node's keys that a query reads.
type Scope struct {
	Store *store.Store
	// Txn is set if the caller holds all stripes, or any for Query.RunInline. The query holds the others one at a time, and briefly.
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
	// labelBytesPerSample is how many bytes of labels cost as much to match as one sample costs to decode.
	labelBytesPerSample = 4
	// keptResultBytes bounds the buffer of a result that another query uses again.
	keptResultBytes = 512 << 10
	// seenBytes is the memory of a candidate and of its entry in collector.seen.
	seenBytes = 48
)

// collector runs a query on one node. Its result is a record for each series: the key, the labels that the reply needs, and
// the rows, each after its 32-bit length. A row has a time and its values in 64 bits each. All numbers are little-endian.
type collector struct {
	*Query
	Scope
	ctx    context.Context
	probe  series.Probe
	txn    *store.Txn // Scope.Txn or own
	own    store.Txn
	inline inlineProgress

	candidates []*series.Listing
	seen       map[string]struct{} // the keys of the current stripe
	work       int                 // in the current hold of the stripe
	worked     int                 // in the earlier holds
	key        []byte
	reader     series.Reader
	result     []byte
	groups     map[string]*group // by the value of the label; nil unless the collector folds
	reserved   int               // the memory of result that has been counted
}

var collectors = sync.Pool{New: func() any { return new(collector) }}

// newCollector returns a collector with the buffers of an earlier one. release must follow.
func (q *Query) newCollector(ctx context.Context, scope Scope) *collector {
	c := collectors.Get().(*collector)
	c.Query, c.Scope, c.ctx, c.probe = q, scope, ctx, q.filter.Probe()
	c.inline, c.work, c.worked, c.result, c.reserved = inlineProgress{}, 0, 0, c.result[:0], 0
	if c.seen == nil {
		c.seen = map[string]struct{}{}
	}
	// The entry node drops the second record of a key that has migrated meanwhile, which it could not do with a cell.
	if c.Fold && !c.Open && c.reducer != series.NoAggregator {
		c.groups = map[string]*group{}
	}
	return c
}

// release keeps only small buffers, because nothing counts them afterwards.
func (c *collector) release() {
	const keptCandidates = 1024
	if cap(c.candidates) > keptCandidates {
		c.candidates, c.seen = nil, nil
	}
	if cap(c.result) > keptResultBytes {
		c.result = nil
	}
	c.Query, c.Scope, c.ctx, c.probe, c.txn, c.groups = nil, Scope{}, nil, nil, nil, nil
	collectors.Put(c)
}

// Collect returns the records of the series in a scope. A series that exists throughout has exactly one.
func (q *Query) Collect(ctx context.Context, scope Scope) ([]byte, error) {
	c := q.newCollector(ctx, scope)
	defer c.release()
	if c.Txn != nil {
		defer c.Txn.SetView(c.Txn.View())
	}
	for stripe := range c.Store.Stripes() {
		if n, known := c.countCandidates(stripe); known && n == 0 {
			continue
		}
		if err := c.collectStripe(stripe); err != nil {
			return nil, err
		}
	}
	if err := c.appendGroups(); err != nil {
		return nil, err
	}
	if cap(c.result) <= keptResultBytes {
		return slices.Clone(c.result), nil
	}
	return c.result, nil // release drops it
}

// countCandidates never waits. It reports false if another request holds the stripe.
func (c *collector) countCandidates(stripe int) (n int, known bool) {
	if c.callerHolds(stripe) {
		return c.Txn.CountLabeled(stripe, c.probe), true
	}
	return c.Store.CountLabeled(stripe, c.probe)
}

func (c *collector) callerHolds(stripe int) bool { return c.Txn != nil && c.Txn.HoldsStripe(stripe) }

// lock begins a hold that neither expires nor touches keys. It fails only in an inline query, which does not wait.
func (c *collector) lock(stripe int) bool {
	c.worked += c.work
	c.work = 0
	c.txn = &c.own
	switch {
	case c.callerHolds(stripe):
		c.txn = c.Txn
	case !c.inline.active:
		c.expect(0)
		c.own.BeginStripe(c.Store, c.Now, stripe)
	case !c.own.TryBegin(c.Store, c.Now, slot.Slot(stripe)):
		return false
	}
	if c.txn == &c.own {
		c.own.SelectDB(c.DB)
		c.own.ExpectReads()
	}
	c.txn.SetView(store.ViewReplica)
	return true
}

// expect calls BecomeLong if the work so far and the next samples amount to a long query. REQUIRES: no stripe is held.
func (c *collector) expect(samples int) {
	if c.BecomeLong != nil && c.worked+samples >= longWork {
		c.BecomeLong()
		c.BecomeLong = nil
	}
}

func (c *collector) unlock() {
	if c.own.Open() {
		c.own.End()
	}
}

func (c *collector) collectStripe(stripe int) error {
	if !c.lock(stripe) {
		return errNotInline
	}
	defer c.unlock()
	if c.inline.active && c.txn.CountLabeled(stripe, c.probe)*keyWork > inlineWork { // the stripe was busy when RunInline counted
		return errNotInline
	}
	candidates := c.txn.AppendLabeled(c.candidates[:0], stripe, c.filter)
	c.candidates = candidates
	defer clear(candidates)
	held := int64(len(candidates)) * seenBytes
	if err := c.Reserve(held); err != nil {
		return err
	}
	defer clear(c.seen)
	for _, listing := range candidates {
		if !c.inline.active && (c.work >= lockedSamples || !c.txn.Open()) {
			c.unlock()
			runtime.Gosched() // an event loop may share the processor
			if err := c.ctx.Err(); err != nil {
				return err
			}
			c.lock(stripe)
		}
		if err := cmp.Or(c.collectKey(listing.Key), c.count()); err != nil {
			return err
		}
	}
	return c.Reserve(-held)
}

// collectKey may end the hold.
func (c *collector) collectKey(key string) error {
	c.work += keyWork
	c.inline.visited++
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
	if absent != "" {
		return nil
	}
	c.work += len(c.filter) * len(s.Labels) / labelBytesPerSample
	if c.exceedsInline() {
		return errNotInline
	} else if !c.filter.Matches(s.Labels) {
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
	c.work += samples
	switch {
	case c.inline.active:
		if c.rows.Empty || sourceElsewhere || c.exceedsInline() {
			return errNotInline
		}
	case (long || sourceElsewhere) && c.Txn == nil:
		clone := e.Object().Clone()
		defer value.Release(clone)
		s = value.SeriesOf(clone)
		c.unlock()
		if long {
			c.expect(c.work)
		}
	}
	latest, hasLatest, err := c.openBucket(s)
	if err != nil {
		return err
	}
	recordStart := len(c.result)
	c.result = appendPart(c.result, key)
	c.appendLabels(s.Labels, name)
	start := len(c.result)
	c.result = appendPart(c.result, "")
	err = c.appendRows(s, latest, hasLatest)
	c.endPart(start)
	if c.groups != nil && err == nil {
		err = c.fold(name, recordStart, start+lengthBytes)
	}
	return err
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

// appendLabels appends those that the entry node needs for the reply.
func (c *collector) appendLabels(all series.Labels, group string) {
	start := len(c.result)
	c.result = appendPart(c.result, "")
	if c.reducer != series.NoAggregator {
		c.result = series.AppendLabel(c.result, c.groupBy, group)
	} else if c.allLabels || len(c.shown) > 0 {
		c.result = append(c.result, all...)
	}
	c.endPart(start)
}

// endPart sets the length of the last part of the result.
func (c *collector) endPart(start int) {
	binary.LittleEndian.PutUint32(c.result[start:], uint32(len(c.result)-start-lengthBytes))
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
		c.result = appendEncodedRows(c.result, c.reader.Times, c.reader.Values, width)
		if err = cmp.Or(c.count(), c.ctx.Err()); done || err != nil {
			return err
		}
	}
}

func appendEncodedRows(dst []byte, times []int64, values []float64, width int) []byte {
	start, size := len(dst), 8*(len(times)+len(values))
	dst = slices.Grow(dst, size)[:start+size]
	rows, rowBytes := dst[start:], 8*(1+width)
	for i, time := range times {
		binary.LittleEndian.PutUint64(rows[i*rowBytes:], uint64(time))
	}
	for column := range width {
		for i := range times {
			binary.LittleEndian.PutUint64(rows[i*rowBytes+8*(1+column):], math.Float64bits(values[i*width+column]))
		}
	}
	return dst
}

// count reserves the growth of the result.
func (c *collector) count() error {
	if c.exceedsInline() {
		return errNotInline
	}
	size := cap(c.result)
	if size <= keptResultBytes { // Collect returns a copy
		size = len(c.result)
	}
	grown := size - c.reserved
	if grown <= 0 {
		return nil
	}
	c.reserved = size
	return c.Reserve(int64(grown))
}

const lengthBytes = 4

func appendPart(dst []byte, part string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(part))), part...)
}
