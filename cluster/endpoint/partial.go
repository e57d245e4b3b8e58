package endpoint

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// maxPreallocation bounds the memory that is reserved for a string that has not arrived yet.
const maxPreallocation = 512 << 20

// partialReply collects a reply that spans several reads. A long one stays in pieces, because growing one buffer would copy it
// several times.
type partialReply struct {
	pieces [][]byte // all but the last have at least bulkBytes
	bytes  int64    // their capacity
}

// add appends b, which is followed by at least more bytes.
func (p *partialReply) add(b []byte, more int64) {
	room := len(b) + int(min(more, maxPreallocation))
	switch n := len(p.pieces); {
	case n == 0:
		p.pieces = append(p.pieces, nil)
	case len(p.pieces[n-1]) >= bulkBytes && cap(p.pieces[n-1])-len(p.pieces[n-1]) < len(b):
		p.pieces, room = append(p.pieces, nil), max(room, 4*bulkBytes)
	}
	last := &p.pieces[len(p.pieces)-1]
	p.bytes -= int64(cap(*last))
	if cap(*last)-len(*last) < len(b) {
		*last = slices.Grow(*last, room)
	}
	*last = append(*last, b...)
	p.bytes += int64(cap(*last))
}

// take returns the reply and resets p. inPieces allows result.rest, unless the reply is a push.
func (p *partialReply) take(inPieces bool) result {
	res := result{reply: p.pieces[0], rest: p.pieces[1:], owned: true}
	if len(res.rest) > 0 && (!inPieces || res.reply[0] == byte(resp.KindPush)) {
		res.reply, res.rest = bytes.Join(p.pieces, nil), nil
	}
	*p = partialReply{}
	return res
}
