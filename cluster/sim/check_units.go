package sim

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
)

// The violations of invariants 26 to 28.
const (
	unitTorn        = "unit not atomic"
	unitReordered   = "not strictly serializable"
	unitNeverEnding = "unit never ends"
)

// operation is a unit or an ordinary request, as its client saw it.
type operation struct {
	number       uint64
	began, ended core.Mono // ended is 0 unless the client received a result
	refused      bool      // the client was told that it had no effect
	writeCount   int
	reads        []op
}

// version is one executed write.
type version struct {
	writer   uint64 // the number of its operation
	replaced uint64
}

// history records all operations. A write's value is unique and the write knows the value that it replaced, so the final value of
// a key leads back through exactly the writes that survived.
type history struct {
	operations []*operation
	versions   map[uint64]version
	since      core.Mono
	moves      int
}

func (h *history) begin(now core.Mono) *operation {
	o := &operation{number: uint64(len(h.operations)), began: now}
	h.operations = append(h.operations, o)
	return o
}

func (h *history) wrote(writer, replaced, val uint64) { h.versions[val] = version{writer, replaced} }

// ordinary records a request that has just read found, and written val unless that is the same. It returns the function that
// records the reply.
func (w *World) ordinary(key int, found, val uint64) (replied func()) {
	if !w.p.Units {
		return func() {}
	}
	o := w.history.begin(w.now)
	o.reads = []op{{key: key, val: found}}
	if val != found {
		o.writeCount = 1
		w.history.wrote(o.number, found, val)
	}
	return func() { o.ended = w.now }
}

func (w *World) startUnits() {
	w.history = history{versions: map[uint64]version{}, since: w.now, moves: w.check.forcedMoves()}
	w.unitFaults = stream(w.plan.Seed, forUnits+1)
	if w.p.archive {
		w.startArchiver()
	}
	w.runUnits(stream(w.plan.Seed, forUnits))
	w.runRuns(stream(w.plan.Seed, forUnits+2))
}

func (c *checker) forcedMoves() (n int) {
	for key := range c.owner {
		n += c.moves[key]
	}
	return n
}

// lossless reports whether every committed write has survived since the first unit.
func (w *World) lossless() bool {
	for _, at := range w.check.lostAt {
		if at >= w.history.since {
			return false
		}
	}
	return w.check.era == 0 && !w.doubled && w.check.forcedMoves() == w.history.moves
}

// checkUnits runs after the cluster has converged.
func (w *World) checkUnits() {
	idle := func() bool {
		return !slices.ContainsFunc(w.joined(), func(p *proc) bool {
			intents, decisions := p.data.units.Len()
			return intents+decisions > 0 || p.srv.units != nil && len(p.srv.units.locks) > 0
		})
	}
	w.run(2 * w.p.T) // the slowest message
	if !w.until(6*w.p.T+2*core.Second, idle) {
		w.violated(unitNeverEnding, "a hold, an intent or a decision remains\n%s", w.dump())
	}
	if w.bad != nil || !w.until(w.p.healLimit(), func() bool { return w.unwell() == "" }) || !w.lossless() {
		return
	}
	w.counts.Histories++
	g := newDependencies(w)
	g.checkAtomic()
	if w.p.Strict {
		g.checkOrder()
	}
	if w.archiver != nil {
		w.archiver.check()
	}
}

// dependencies is the graph whose edges say that one operation must precede another.
type dependencies struct {
	*history
	w        *World
	survived []int         // by operation: its writes that survive
	next     map[op]uint64 // by surviving version: the operation that replaced it
	final    map[op]bool
	edges    [][]int
}

func newDependencies(w *World) *dependencies {
	g := &dependencies{history: &w.history, w: w, survived: make([]int, len(w.history.operations)), next: map[op]uint64{}, final: map[op]bool{}}
	g.edges = make([][]int, len(g.operations))
	for _, p := range w.joined() {
		for key := range w.p.Keys {
			if owner, _ := p.view.OwnerOf(w.slotOf(key)); owner != p.view.Me {
				continue
			}
			g.final[op{key: key, val: p.data.kv[key]}] = true
			for val := p.data.kv[key]; val != 0; val = g.versions[val].replaced {
				v := g.versions[val]
				g.survived[v.writer]++
				g.next[op{key: key, val: v.replaced}] = v.writer
				if v.replaced != 0 {
					g.order(g.versions[v.replaced].writer, v.writer)
				}
			}
		}
	}
	return g
}

func (g *dependencies) order(before, after uint64) {
	if before != after {
		g.edges[before] = append(g.edges[before], int(after))
	}
}

// checkAtomic checks invariant 26.
func (g *dependencies) checkAtomic() {
	for i, o := range g.operations {
		switch n := g.survived[i]; {
		case n != 0 && n != o.writeCount, n == 0 && o.ended != 0 && o.writeCount > 0 && g.w.p.Strict, n > 0 && o.refused:
			g.w.violated(unitTorn, "%d of the %d writes of operation %d survive; it began at %d ms, and was answered at %d ms", n, o.writeCount, i, o.began/ms, o.ended/ms)
		}
	}
}

// checkOrder checks invariant 27: the dependencies and the order in real time have no cycle.
func (g *dependencies) checkOrder() {
	var answered []*operation
	for _, o := range g.operations {
		if o.ended == 0 {
			continue
		}
		answered = append(answered, o)
		for _, read := range o.reads {
			if next, replaced := g.next[read]; replaced {
				g.order(o.number, next)
			} else if !g.final[read] {
				g.w.violated(unitReordered, "operation %d read write %d of key %d, which did not survive", o.number, read.val, read.key)
			}
			if read.val != 0 {
				g.order(g.versions[read.val].writer, o.number)
			}
		}
	}
	// Each reply adds a node for its time, which precedes the next such node and the operations that begin before that one.
	slices.SortStableFunc(answered, func(a, b *operation) int { return cmp.Compare(a.ended, b.ended) })
	replies := 0
	for _, o := range g.operations { // in the order of began
		for ; replies < len(answered) && answered[replies].ended < o.began; replies++ {
			moment := uint64(len(g.edges))
			g.edges = append(g.edges, nil)
			g.order(answered[replies].number, moment)
			if replies > 0 {
				g.order(moment-1, moment)
			}
		}
		if replies > 0 {
			g.order(uint64(len(g.edges)-1), o.number)
		}
	}
	if o := g.firstInCycle(); o != nil {
		g.w.violated(unitReordered, "no serial order includes operation %d, which began at %d ms", o.number, o.began/ms)
	}
}

// firstInCycle returns the first operation that a topological sort cannot place, or nil.
func (g *dependencies) firstInCycle() *operation {
	before := make([]int, len(g.edges))
	for _, targets := range g.edges {
		for _, to := range targets {
			before[to]++
		}
	}
	var ready []int
	for node, n := range before {
		if n == 0 {
			ready = append(ready, node)
		}
	}
	for i := 0; i < len(ready); i++ {
		for _, to := range g.edges[ready[i]] {
			before[to]--
			if before[to] == 0 {
				ready = append(ready, to)
			}
		}
	}
	if i := slices.IndexFunc(before[:len(g.operations)], func(n int) bool { return n > 0 }); i >= 0 {
		return g.operations[i]
	}
	return nil
}
