package search

import (
	"context"

	"github.com/sextantdb/sextant/cluster/search/ft"
)

const (
	// laneWeight is the weight of the tasks that one goroutine indexes in a round of a build.
	laneWeight = 1 << 20
	// A lane needs up to 12 MB for a while, so a build has one for each laneMemory of maxmemory, and at least two.
	laneMemory = 128 << 20
)

// staging holds the tasks of an index that no query reads yet, until there are enough to index them on all cores. It is bounded by
// laneWeight for each lane, plus one task, and counts in the size of the index. The worker owns it.
type staging struct {
	tasks   []task // each has a document
	weight  int64
	scanned int64 // the documents that the scan has added to the index
	written int64 // those that writes have added
}

func (n *indexer) lanes() int {
	if limit := n.deps.MaxMemory(); limit > 0 {
		return min(n.pool.Size(), int(max(limit/laneMemory, 2)))
	}
	return n.pool.Size()
}

func (n *indexer) stage(x *index, t task) {
	s := &x.staging
	s.tasks, s.weight = append(s.tasks, t), s.weight+t.weight()
	if s.weight >= int64(n.lanes())*laneWeight {
		n.flush(x)
	}
}

// flush indexes the staged tasks.
func (n *indexer) flush(x *index) {
	s := &x.staging
	docs := make([]*ft.Document, len(s.tasks))
	for i, t := range s.tasks {
		docs[i] = t.doc
	}
	if s.weight >= laneWeight/4 {
		x.PutAll(docs, n.lanes())
	} else { // too few for a segment of their own
		for _, doc := range docs {
			x.Put(doc)
		}
	}
	for _, t := range s.tasks {
		if t.scanned && t.doc.Added() {
			s.scanned++
		} else if t.doc.Added() {
			s.written++
		}
	}
	s.tasks, s.weight = nil, 0
}

// settle frees the memory that builds hold only for speed: it indexes their staged tasks, and lets their workers merge segments.
func (n *indexer) settle(ctx context.Context, indexes []*index) {
	for _, x := range indexes {
		x.queue.push(task{run: func() {
			n.flush(x)
			x.ResumeMerges()
		}})
		_ = x.queue.drain(ctx) // the caller notices a retired index or the end of ctx
	}
}
