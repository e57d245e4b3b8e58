package quicklist

import (
	"github.com/klauspost/compress/snappy"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// Nodes outside these sizes stay uncompressed: small ones gain nothing, and a huge one would block every read of it.
const (
	minCompressBytes = 48
	maxCompressBytes = 16 << 20
)

// SetDepth sets list-compress-depth: how many nodes at each end stay uncompressed, or 0 for all. It applies to the nodes that are
// added or changed from now on.
func (l *List) SetDepth(depth int) { l.depth = depth }

// size is the length of the node's content when it is not compressed.
func (nd *node) size() int {
	if nd.rawBytes != 0 {
		return int(nd.rawBytes)
	}
	return len(nd.pack())
}

// saved is the number of bytes by which compression has shrunk the node.
func (nd *node) saved() int64 { return int64(nd.size() - len(nd.pack())) }

// UncompressedBytes is what Bytes would be without compression.
func (l *List) UncompressedBytes() int64 { return l.Bytes() + l.saved }

// readable returns nd or, if it is compressed, an uncompressed copy whose bytes must not be changed. Reading never changes a list.
func (l *List) readable(nd *node) *node {
	if nd.rawBytes == 0 {
		return nd
	}
	return &node{mem: l.decoded(nd), n: nd.n, plain: nd.plain}
}

// decoded returns the content of a compressed node, which the caller must not change.
func (l *List) decoded(nd *node) []byte {
	if nd.coded {
		return l.owner.Decoded(nd.mem)
	}
	return l.decompress(nil, nd)
}

// decompress returns the content of a compressed node, in dst if that has the capacity.
func (l *List) decompress(dst []byte, nd *node) []byte {
	if nd.coded {
		return l.owner.Codec().Decode(dst, nd.mem)
	}
	raw, err := snappy.Decode(dst, nd.mem)
	if err != nil {
		panic("quicklist: a compressed node is damaged: " + err.Error())
	}
	return raw
}

// expand replaces the compressed node k by an uncompressed one that is not shared.
func (l *List) expand(k int) *node {
	nd := l.row.at(k)
	raw := &node{mem: l.decompress(l.owner.Make(nd.size()), nd), n: nd.n, plain: nd.plain}
	l.saved -= nd.saved()
	l.owner.Free(pool.Of(nd.mem))
	l.row.set(k, raw)
	l.row.markPending(k, k+1)
	return raw
}

// compress replaces node k by a compressed one if that saves an eighth of it.
func (l *List) compress(k int) {
	nd := *l.row.at(k) // a clone may have the node
	raw := nd.pack()
	scratch := l.owner.Make(snappy.MaxEncodedLen(len(raw)))
	if packed := snappy.Encode(scratch, raw); len(packed) <= len(raw)-len(raw)/8 {
		nd.mem, nd.lo, nd.rawBytes = l.owner.Replace(nd.mem, packed, 0), 0, uint32(len(raw))
		l.saved += nd.saved()
	} else {
		nd.incompressible = true
	}
	l.owner.Free(pool.Of(scratch))
	l.row.set(k, &nd)
}

// settle compresses and expands nodes after a change to node k.
func (l *List) settle(k int) {
	if l.depth == 0 {
		return
	}
	// One change adds at most two nodes, so only these can be new, edited or on the other side of the depth.
	last := l.row.len() - 1
	for _, around := range [...]int{k + 1, l.depth, last - l.depth} {
		for i := max(around-2, 0); i <= min(around+2, last); i++ {
			l.settleNode(i)
		}
	}
	if last >= 0 { // any number of nodes may have been removed
		l.settleNode(0)
		l.settleNode(last)
	}
}

func (l *List) settleNode(k int) {
	nd, inner := l.row.at(k), k >= l.depth && k < l.row.len()-l.depth
	switch {
	case nd.rawBytes != 0 && !inner:
		l.expand(k)
	case nd.rawBytes == 0 && inner && !nd.incompressible && nd.size() >= minCompressBytes && nd.size() <= maxCompressBytes:
		l.compress(k)
	}
}
