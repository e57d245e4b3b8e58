package server

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// chunk is a piece of output in a connection's queue. It is never empty.
type chunk struct {
	b    []byte
	kind chunkKind
	loan resp.Loan // of a chunkBorrowed
}

// chunkKind says where a chunk's memory goes once it is sent.
type chunkKind uint8

const (
	chunkOutput   chunkKind = iota // to the loop's buffer pools
	chunkPush                      // to the server's pushPool
	chunkShared                    // nowhere: other connections may still send the same message
	chunkBorrowed                  // back to its lender
)

func replyChunk(p resp.Piece) chunk {
	if p.Loan != nil {
		return chunk{b: p.Bytes, kind: chunkBorrowed, loan: p.Loan}
	}
	return chunk{b: p.Bytes, kind: chunkOutput}
}

// releaseChunk gives up the memory of a chunk that was sent or dropped.
func (l *Loop) releaseChunk(ch chunk) {
	switch ch.kind {
	case chunkOutput:
		l.recycle(ch.b)
	case chunkPush:
		l.srv.pushPool.put(ch.b)
	case chunkBorrowed:
		ch.loan.Return()
	case chunkShared:
	}
}

// toQueue moves the contents of Out to the chunk queue.
func (c *Conn) toQueue() {
	c.queueFull()
	if c.Out.Len() == c.outSent {
		c.Out.Truncate(0)
	} else {
		c.enqueue(chunk{b: c.Out.Swap(nil)[c.outSent:]})
	}
	c.outSent = 0
}

// queueFull moves Out's completed pieces to the chunk queue.
func (c *Conn) queueFull() {
	pieces := c.Out.TakePieces()
	if len(pieces) > 1 {
		c.queue = slices.Grow(c.queue, len(pieces))
	}
	for _, piece := range pieces {
		piece.Bytes = piece.Bytes[c.outSent:]
		c.enqueue(replyChunk(piece))
		c.outSent = 0
	}
}

func (c *Conn) enqueue(ch chunk) {
	c.queue = append(c.queue, ch)
	c.queueBytes += len(ch.b)
	c.queueCap += cap(ch.b)
	if ch.kind == chunkBorrowed {
		c.lent += cap(ch.b)
	}
}

// endLoans replaces the borrowed chunks with copies.
func (l *Loop) endLoans(c *Conn) {
	c.lent = 0
	first := slices.IndexFunc(c.queue, func(ch chunk) bool { return ch.kind == chunkBorrowed })
	if first < 0 {
		return
	}
	rest := slices.Clone(c.queue[first:])
	c.queue = c.queue[:first]
	for _, ch := range rest {
		c.queueBytes -= len(ch.b)
		c.queueCap -= cap(ch.b)
		if ch.kind != chunkBorrowed {
			c.enqueue(ch)
			continue
		}
		if len(c.queue) == 0 {
			c.queueBytes += c.queueOff
			ch.b, c.queueOff = ch.b[c.queueOff:], 0
		}
		for part := range slices.Chunk(ch.b, chunkCap) {
			var buf []byte
			if len(part) > chunkCap/2 {
				buf = l.newChunk()
			}
			c.enqueue(chunk{b: append(buf, part...)})
		}
		ch.loan.Return()
	}
}
