package ft

import (
	"runtime"
	"slices"
)

// Pool lends goroutines to the writer of an index.
type Pool interface {
	// Size is the most jobs that run at once.
	Size() int
	// Run calls job with each number below n, and returns when all calls have.
	Run(n int, job func(i int))
}

// serial is the Pool of a new index.
type serial struct{}

func (serial) Size() int { return 1 }

func (serial) Run(n int, job func(int)) {
	for i := range n {
		job(i)
	}
}

// StartBuild prepares an empty index for its first documents. It links no vectors until RestoreGraphs.
func (x *Index) StartBuild(pool Pool) {
	x.pool = pool
	for _, v := range x.graphs() {
		v.state = awaitingGraph
	}
}

// ResumeMerges lets Maintain merge the segments that PutAll has left.
func (x *Index) ResumeMerges() { x.bulk, x.untidy = false, true }

// lane is a part of the documents of PutAll, which one goroutine turns into segments.
type lane struct {
	docs     []*Document
	version  uint64 // of the first document
	segments []*segment
	records  [][]byte // for each admitted document and each vector field
}

// PutAll has the effect of Put for each document in order. It builds and merges segments in up to the given number of lanes, each of
// which needs memory for one open segment or one merge. REQUIRES: no query runs, and ResumeMerges follows the last call.
func (x *Index) PutAll(docs []*Document, lanes int) {
	x.bulk = true
	x.catchUp()
	work, size := make([]lane, 0, lanes), (len(docs)+lanes-1)/lanes
	for first := 0; first < len(docs); first += size {
		work = append(work, lane{docs: docs[first:min(first+size, len(docs))], version: x.version + 1 + uint64(first)})
	}
	x.pool.Run(len(work), func(i int) { x.buildLane(&work[i]) })
	for i := range work {
		x.install(&work[i])
	}
	for more := true; more; {
		more = x.mergeInLanes(lanes)
	}
	x.publishMemory()
}

// buildLane reads only the immutable fields of x.
func (x *Index) buildLane(l *lane) {
	const docsPerYield = 32
	var floats []float32
	open := newSegment(x.def)
	for i, doc := range l.docs {
		if i%docsPerYield == 0 {
			runtime.Gosched() // an event loop may share the processor
		}
		if x.def.admits(doc) {
			open.add(x.def, doc, l.version+uint64(i), x.hash(doc.data))
			for _, v := range x.vectors {
				l.records = append(l.records, v.encode(nil, &floats, doc))
			}
		}
		if n := len(open.docs); n >= x.openDocs || n > 0 && (i == len(l.docs)-1 || open.size() >= 2*openBytes) {
			l.segments, open = append(l.segments, pack(x.def, []*part{newPart(open)})), newSegment(x.def)
		}
	}
}

// install adds the segments of a lane, and lets each document replace the earlier one of its key.
func (x *Index) install(l *lane) {
	var p *part
	next := 0 // the first document of p that is not included
	for i, doc := range l.docs {
		if (p == nil || next == len(p.docs)) && len(l.segments) > 0 {
			p, next, l.segments = x.insertSegment(l.segments[0]), 0, l.segments[1:]
		}
		version := l.version + uint64(i)
		if p == nil || next == len(p.docs) || p.docs[next].version != version {
			x.reject(doc)
			continue
		}
		for _, v := range x.vectors {
			v.put(doc.key, doc.slot, l.records[0], version)
			l.records = l.records[1:]
		}
		old, id := x.find(doc.key)
		x.mu.Lock()
		doc.added = old == nil
		if old != nil {
			x.removeLocked(old, id)
		}
		x.account(p, -1)
		p.include(next)
		x.account(p, 1)
		x.registerLocked(doc, version)
		x.mu.Unlock()
		next++
	}
}

// insertSegment puts a packed segment before the open one, with none of its documents included.
func (x *Index) insertSegment(s *segment) *part {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.parts[len(x.parts)-1].docs) > 0 {
		x.startSegmentLocked()
	}
	p := &part{view: view{segment: s}, bytes: s.size() + len(s.docs)/8}
	x.parts = slices.Insert(x.parts, len(x.parts)-1, p)
	x.account(p, 1)
	return p
}

// mergeInLanes merges one pair of segments in each lane. It reports false, and does nothing, if there are too few pairs.
func (x *Index) mergeInLanes(lanes int) bool {
	var firsts []int
	for i := 0; i+2 < len(x.parts) && len(firsts) < lanes; i++ {
		if mergeable(x.parts[i], x.parts[i+1]) {
			firsts = append(firsts, i)
			i++
		}
	}
	if len(firsts) < lanes {
		return false
	}
	merged := make([]*segment, lanes)
	x.pool.Run(lanes, func(i int) { merged[i] = pack(x.def, x.parts[firsts[i]:firsts[i]+2]) })
	for i, first := range slices.Backward(firsts) {
		x.replace(first, 2, merged[i])
	}
	return true
}
