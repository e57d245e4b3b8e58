package ft

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/value"
)

const (
	// A field is behind from lagVectors unlinked vectors until caughtUpVectors are left. A search compares all unlinked vectors, and
	// lagVectors cost about as much as a search of the graph.
	lagVectors, caughtUpVectors = 1000, 16
	// stepCost is about a millisecond, in the unit of vectorIndex.turnCost.
	stepCost = 8 << 20
	// maxLinkBatch bounds the vectors that one hold of vectorIndex.mu links.
	maxLinkBatch = 128
)

// graphs returns the HNSW fields.
func (x *Index) graphs() (fields []*vectorIndex) {
	for _, v := range x.vectors {
		if v.field.vector.graph {
			fields = append(fields, v)
		}
	}
	return fields
}

// HasGraphs reports whether the index has an HNSW field.
func (x *Index) HasGraphs() bool { return len(x.graphs()) > 0 }

// Linked returns 1 if vector searches run at their normal speed. Otherwise it returns the share of the vectors that are in their graph.
func (x *Index) Linked() float64 { return 1 - math.Float64frombits(x.unlinkedShare.Load()) }

// BuildsGraphs reports whether a field that is behind has yet to link as many vectors as its build left unlinked. Unlike Linked, it
// does not depend on later writes. Only the writer may call it.
func (x *Index) BuildsGraphs() bool {
	return slices.ContainsFunc(x.vectors, func(v *vectorIndex) bool {
		return v.behind && (v.buildLinks > 0 || v.state == awaitingGraph || v.state == restoringGraph)
	})
}

func (x *Index) publishLinked() {
	share := 0.0
	for _, v := range x.vectors {
		n := v.backlog()
		v.behind = n > lagVectors || v.behind && (n > caughtUpVectors || v.state == restoringGraph)
		if v.behind {
			share = max(share, float64(n+1)/float64(n+1+v.graph.Len()))
		}
	}
	x.unlinkedShare.Store(math.Float64bits(share))
}

// backlog is the number of vectors that are not in the graph yet.
func (v *vectorIndex) backlog() int {
	if !v.field.vector.graph {
		return 0
	}
	return v.unlinked.Len()
}

// maintain takes one step: it restores, removes or links vectors. It reports whether more work remains that it can do.
func (v *vectorIndex) maintain(pool Pool) bool {
	switch {
	case v.state == restoringGraph:
		v.restoreStep()
		return true
	case v.state != liveGraph || v.backlog()+len(v.removals) == 0:
		return false
	}
	// The vectors of a batch are a small part of the graph, so that they find nearly the same neighbors as one by one.
	if batch := min(8*pool.Size(), maxLinkBatch, v.graph.Len()/16); pool.Size() > 1 && len(v.removals) == 0 && batch >= 8 && v.backlog() >= 4*batch {
		v.linkBatch(pool, batch)
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.turnCost = 0; v.turnCost < stepCost && len(v.removals) > 0; {
		v.removeNextLocked()
	}
	for effort := v.field.vector.buildEffort; v.turnCost < stepCost && v.backlog() > 0; v.turnCost += int(v.graph.PutCost(effort)) {
		id := lastID(v.unlinked)
		v.graph.AddRecord(v.unlinked.Name(id), v.unlinked.Record(id), v.unlinked.Attributes(id), effort)
		v.finishLinkLocked(id)
		v.unsaved++
	}
	return v.backlog()+len(v.removals) > 0
}

// linkBatch searches for the neighbors of n vectors in parallel and without the lock, and then links them.
func (v *vectorIndex) linkBatch(pool Pool, n int) {
	candidates, last := make([][][]value.VectorMatch, n), lastID(v.unlinked)
	pool.Run(n, func(i int) {
		id := last - value.VectorID(i)
		candidates[i] = v.graph.Candidates(nil, v.unlinked.Name(id), v.unlinked.Record(id), v.field.vector.buildEffort)
	})
	v.mu.Lock()
	defer v.mu.Unlock()
	v.turnCost = n * int(v.graph.PutCost(2*v.graph.M))
	for i, since := 0, value.VectorID(v.graph.Len()); i < n; i++ {
		id := lastID(v.unlinked)
		v.graph.AddAmong(v.unlinked.Name(id), v.unlinked.Record(id), v.unlinked.Attributes(id), candidates[i], since)
		v.finishLinkLocked(id)
	}
	v.unsaved += n
}

// finishLinkLocked removes the unlinked copy of the graph's last element.
func (v *vectorIndex) finishLinkLocked(id value.VectorID) {
	v.names.add(v.entry(v.graph, lastID(v.graph)))
	v.removeLocked(v.unlinked, id)
	v.buildLinks = max(v.buildLinks-1, 0)
}
