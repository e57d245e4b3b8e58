package dictionary

import (
	"encoding/binary"
	"sync/atomic"
)

const (
	gramBytes       = 8 // a gram is a substring of this length
	positionBits    = 22
	maxContentBytes = 1 << positionBits
)

// content is one version of a dictionary. Later versions only append to it, so they decode all its blocks.
type content struct {
	text []byte // immutable up to its length
	// table finds a gram in text. An entry is a tag from the gram's hash above its position. Later versions may share the table, so
	// access is atomic and a position can lie beyond text.
	table []uint32
}

func load64(text []byte, i int) uint64 { return binary.LittleEndian.Uint64(text[i : i+8]) }

func hash(gram uint64) uint64 { return gram * 0x9e3779b97f4a7c15 }

// locate returns the entry of a gram, and its tag.
func locate(table []uint32, gram uint64) (entry *uint32, tag uint32) {
	h := hash(gram) >> 32
	return &table[h*uint64(len(table))>>32], uint32(h) << positionBits
}

func (c *content) bytes() int64 { return int64(cap(c.text) + 4*len(c.table)) }

// with returns the next version. REQUIRES: c is the latest one, and the sample fits in maxContentBytes.
func (c *content) with(sample []byte) *content {
	const minEntries = 16 << 10
	next, need := *c, len(c.text)+len(sample)
	if need > cap(c.text) {
		room := min(need+need/4, maxContentBytes)
		next = content{append(make([]byte, 0, room), c.text...), make([]uint32, minEntries+room/2)}
		for i := range len(c.text) - gramBytes {
			entry, tag := locate(next.table, load64(c.text, i))
			*entry = max(*entry, tag|uint32(i))
		}
	}
	next.text = append(next.text, sample...)
	for i := len(c.text); i < need-gramBytes; i++ {
		// The higher tag wins a collision, so the order of the samples does not decide which grams can be found.
		entry, tag := locate(next.table, load64(next.text, i))
		atomic.StoreUint32(entry, max(*entry, tag|uint32(i)))
	}
	return &next
}
