package ft

import (
	"bytes"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/resp/command/expr"
)

// phase is a part of a pipeline: steps that treat each row alone, and then a grouping or a sort, which need all rows.
// The shards run the first phase, and Merge completes it and runs the others.
type phase struct {
	steps         []step
	grouping      *grouping
	order         []sortKey
	offset, count int
	arranged      bool // by SORTBY or LIMIT, so that a further step starts another phase
	counts        bool // the total in the reply is that of this phase, unless a later one also counts
	after         *row // if set, the phase keeps only the rows that follow it; see Window
}

func (p *phase) filters() bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.column < 0 })
}

// delivered reports whether a row belongs to an earlier window.
func (p *phase) delivered(r *row) bool { return p.after != nil && p.compare(r, p.after) <= 0 }

// step is an APPLY, or a FILTER if column is negative.
type step struct {
	expression expr.Expression
	column     int
}

type sortKey struct {
	column     int
	descending bool
}

func (p *phase) compare(a, b *row) int {
	for _, k := range p.order {
		if order := compareValues(&a.values[k.column], &b.values[k.column], k.descending); order != 0 {
			return order
		}
	}
	return bytes.Compare(a.key, b.key)
}

// collector runs a phase.
type collector struct {
	*meter
	*phase
	width  int
	total  int
	best   topList[row]
	groups map[string][]accumulator // by the encoded values of the keys

	// Scratch memory.
	stack        []expr.Value
	key, encoded []byte
}

func newCollector(m *meter, r *Request, p *phase) *collector {
	c := &collector{meter: m, phase: p, width: len(r.columns), best: topList[row]{limit: p.offset + p.count, compare: p.compare}}
	if p.grouping != nil {
		c.groups = map[string][]accumulator{}
	} else {
		c.best.items = make([]row, 0, min(c.best.limit, 16))
	}
	return c
}

// compute runs the steps on a row, and reports whether it passes the filters.
func (c *collector) compute(r *row) bool {
	computed := 0
	for i := range c.steps {
		v, err := c.steps[i].expression.Eval(r.values, &c.stack, c.spend)
		c.fail(err)
		if err != nil {
			return false
		}
		if at := c.steps[i].column; at >= 0 {
			r.values[at] = v
			computed += valuesSize(r.values[at : at+1])
			if c.held+computed > MaxResultBytes {
				c.fail(ErrResultSize)
			}
		} else if !v.IsTrue() {
			return false
		}
	}
	return true
}

// add passes a row through the phase. Afterwards r.values is nil or free for reuse.
func (c *collector) add(r *row) {
	if !c.compute(r) {
		return
	}
	c.total++
	if c.grouping != nil {
		c.key = c.key[:0]
		c.addToGroups(r, c.grouping.keys)
	} else if !c.delivered(r) {
		c.keep(r)
	}
}

func (c *collector) keep(r *row) {
	switch {
	case !c.best.full():
		c.hold(r.size())
		c.best.offer(r)
		r.values = nil
	case c.best.limit > 0 && c.compare(r, &c.best.items[0]) < 0:
		c.hold(r.size() - c.best.items[0].size())
		c.best.offer(r)
	}
}

// partial returns the rows of a Result.
func (c *collector) partial() []row {
	if c.grouping != nil {
		return c.partialGroups()
	}
	return c.best.items
}

func (c *collector) finish() []row {
	if c.grouping != nil {
		return c.finishGroups()
	}
	c.best.compare = func(a, b *row) int {
		if c.spend(16) != nil {
			return 0 // ends the sort quickly
		}
		return c.compare(a, b)
	}
	sort.Sort(&c.best)
	return slices.Delete(c.best.items, 0, min(c.offset, len(c.best.items)))
}

// Merge consumes the results for disjoint slots, and runs the rest of the pipeline. Results with Scope.Single may overlap, and the
// first one that has a key wins.
func (r *Request) Merge(parts []*Result, sc Scope) (*Answer, error) {
	m := &meter{Scope: sc}
	c, seen := newCollector(m, r, r.phases[0]), map[string]bool{}
	for _, part := range parts {
		if !part.single {
			c.total += part.total
		}
		for i := 0; i < len(part.rows) && m.spend(64) == nil; i++ {
			switch next := &part.rows[i]; {
			case !part.single && c.grouping != nil:
				c.mergeGroup(next)
			case !part.single:
				c.keep(next)
			case !seen[string(next.key)]:
				seen[string(next.key)] = true
				c.add(next)
			}
		}
	}
	a := &Answer{layout: r.layout, total: c.total, rows: c.finish()}
	for _, p := range r.phases[1:] {
		c, m.held = newCollector(m, r, p), 0 // the rows move to the next phase, which counts them again
		for i := 0; i < len(a.rows) && m.spend(64) == nil; i++ {
			c.add(&a.rows[i])
		}
		a.rows = c.finish()
		if p.counts {
			a.total = c.total
		}
	}
	if r.markup != nil {
		r.markup.apply(r, a.rows, m)
	}
	a.holdNames(m, len(a.rows))
	if m.err != nil {
		return nil, m.err
	}
	for i := range a.rows {
		if r.Cursor {
			a.rows[i] = a.rows[i].detached()
		}
		a.bytes += a.rows[i].size()
	}
	return a, nil
}

// holdNames counts the names that a reply repeats in every row.
func (l *layout) holdNames(m *meter, rows int) {
	for _, o := range l.outputs {
		m.hold(len(o.name) * rows)
	}
}

// detached copies the values of a row, because a cursor must not keep whole segments or messages alive.
func (r *row) detached() row {
	d := decoder{rest: appendValues(nil, r.values)}
	return row{values: d.values()}
}
