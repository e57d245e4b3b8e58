package timeseries

import (
	"context"
	"errors"

	"github.com/sextantdb/sextant/store"
)

const (
	// inlineWork bounds a query on an event loop, in samples. That is under half of a client's turn.
	inlineWork = 32 << 10
	// entryWork is what a series costs beyond its lookup and its bytes, mostly for its entry in the reply.
	entryWork = 32
	// probeWork is what looking for one value of a label costs in one stripe.
	probeWork = 2
	// shownWork is what one name of SELECTED_LABELS costs for each series.
	shownWork = 16
)

var errNotInline = errors.New("the query must leave the event loop")

// inlineProgress counts the candidates of a query that runs on an event loop.
type inlineProgress struct {
	active            bool
	visited, expected int
}

// RunInline answers a small query on an event loop, whose stripes are in scope.Txn. It passes the records to use, which must not keep them,
// and returns its result. It reports false if the query is too large, would have to wait for a stripe, or fails. The caller then uses
// Collect. The scope needs no Reserve.
func (q *Query) RunInline(scope Scope, use func(result []byte) bool) bool {
	scope.Reserve = func(int64) error { return nil }
	c := q.newCollector(context.Background(), scope)
	defer c.release()
	defer c.Txn.SetView(c.Txn.View())
	c.inline.active = true
	values := 0
	for _, hashes := range c.probe {
		values += len(hashes)
	}
	if values*c.Store.Stripes()*probeWork > inlineWork/2 {
		return false
	}
	var selected [store.MaxStripes]bool
	for stripe := range c.Store.Stripes() {
		n, known := c.countCandidates(stripe)
		selected[stripe] = n > 0 || !known // the stripe may be free by its turn
		c.inline.expected += n
	}
	if c.exceedsInline() {
		return false
	}
	for stripe, has := range selected[:c.Store.Stripes()] {
		if has && c.collectStripe(stripe) != nil {
			return false
		}
	}
	return c.appendGroups() == nil && use(c.result)
}

// exceedsInline extrapolates the work so far to all candidates, so that a large query gives up early. A byte of the result counts as
// a sample, because the reply formats it.
func (c *collector) exceedsInline() bool {
	if !c.inline.active {
		return false
	}
	visited := max(c.inline.visited, 1)
	each := (c.worked+c.work+len(c.result))/visited + entryWork + shownWork*len(c.shown)
	return each*max(c.inline.expected, visited) > inlineWork
}
