package quicklist

import (
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// nodeRange is the nodes from to to-1 of a row.
type nodeRange struct{ from, to int }

// markPending extends r.pending to the inner nodes among from to to-1.
func (r *row) markPending(from, to int) {
	from, to = max(from, 1), min(to, r.len()-1)
	switch {
	case from >= to:
	case r.pending.from >= r.pending.to:
		r.pending = nodeRange{from, to}
	default:
		r.pending = nodeRange{min(r.pending.from, from), max(r.pending.to, to)}
	}
}

// inserted updates r.pending for a new node k. Its neighbor may have been at an end.
func (r *row) inserted(k int) {
	if k <= r.pending.from {
		r.pending.from++
	}
	if k < r.pending.to {
		r.pending.to++
	}
	r.markPending(k-1, k+2)
}

// removed updates r.pending after the nodes from to to-1 have been removed.
func (r *row) removed(from, to int) {
	shift := func(k int) int { return max(min(k, from), k-(to-from)) }
	r.pending = nodeRange{max(shift(r.pending.from), 1), min(shift(r.pending.to), r.len()-1)}
}

func (nd *node) pending() bool { return nd.rawBytes == 0 && !nd.incompressible }

// PendingNodes implements pool.Segmented. A list with a depth compresses its nodes by itself.
func (l *List) PendingNodes() int {
	if l.depth != 0 {
		return 0
	}
	return max(l.row.pending.to-l.row.pending.from, 0)
}

// EachPendingNode implements pool.Segmented.
func (l *List) EachPendingNode(fn func(text []byte)) {
	for i := range l.PendingNodes() {
		if nd := l.row.at(l.row.pending.from + i); nd.pending() {
			fn(nd.pack())
		}
	}
}

// CompressNodes implements pool.Segmented.
func (l *List) CompressNodes(buf *dictionary.Buffer, budget int) (work int) {
	for ; l.PendingNodes() > 0 && work < budget; l.row.pending.from++ {
		work += pool.NodeVisitBytes
		if k := l.row.pending.from; l.row.at(k).pending() {
			work += l.encode(buf, k)
		}
	}
	return work
}

// encode tries to compress the pending node k with the store's codec, and returns the work done in bytes.
func (l *List) encode(buf *dictionary.Buffer, k int) (work int) {
	nd := *l.row.at(k) // a clone may have the node
	text, old := nd.pack(), pool.Of(nd.mem)
	if data := l.owner.Compress(buf, text); data != nil {
		nd.mem, nd.lo, nd.rawBytes, nd.coded = data, 0, uint32(len(text)), true
		nd.buildFilter(text)
		l.owner.Free(old)
		l.saved += nd.saved()
	} else {
		nd.incompressible = true
	}
	l.row.set(k, &nd)
	return min(len(text), dictionary.MaxLen)
}

// MigrateNodes implements pool.Segmented. The cursor is the number of a node.
func (l *List) MigrateNodes(buf *dictionary.Buffer, cursor uint64, budget int) (next uint64, work int) {
	for k := int(cursor); k < l.row.len(); k++ {
		if work >= budget {
			return uint64(k), work
		}
		work += pool.NodeVisitBytes
		nd := l.row.at(k)
		if !nd.coded {
			continue
		}
		move, encoded := l.owner.Codec().ShouldMove(buf, nd.mem)
		work += encoded
		if move {
			work += nd.size()
			l.migrate(buf, k)
		}
	}
	return 0, work
}

func (l *List) migrate(buf *dictionary.Buffer, k int) {
	old := l.row.at(k)
	l.saved -= old.saved()
	mem, text, compressed := l.owner.Migrate(buf, old.mem)
	nd := &node{mem: mem, n: old.n, plain: old.plain, incompressible: !compressed}
	if compressed {
		nd.rawBytes, nd.coded = uint32(len(text)), true
		nd.buildFilter(text)
	}
	l.saved += nd.saved()
	l.row.set(k, nd)
}

// recompress compresses node k again right after an edit. The nodes at the ends stay plain.
func (l *List) recompress(k int) {
	if k > 0 && k < l.row.len()-1 && l.row.at(k).pending() {
		l.owner.Recompress(func(buf *dictionary.Buffer) { l.encode(buf, k) })
	}
}

// HasCompressedNodes implements pool.Segmented.
func (l *List) HasCompressedNodes() bool { return l.SavedBytes() > 0 }

// SavedBytes implements pool.Segmented. What a depth saves does not count, because it does not depend on value-compression.
func (l *List) SavedBytes() int64 {
	if l.depth != 0 {
		return 0
	}
	return l.saved
}
