package server

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/internal/budget"
)

// chunk is a piece of output in a connection's queue. It is never empty.
type chunk struct {
	b    []byte
	kind chunkKind
	loan resp.Loan // of a chunkBorrowed or chunkMessages
}

// chunkKind says where a chunk's memory goes once it is sent.
type chunkKind uint8

const (
	chunkOutput   chunkKind = iota // to the loop's buffer pools
	chunkPush                      // to the server's pushPool
	chunkShared                    // nowhere: its owner may still use it
	chunkBorrowed                  // back to its lender
	chunkMessages                  // back to its budget.Block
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
	case chunkBorrowed, chunkMessages:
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
	c.countChunk(ch, 1)
}

// countChunk adds the memory of a chunk to the sums of the queue (sign 1) or removes it (-1).
func (c *Conn) countChunk(ch chunk, sign int) {
	n := sign * cap(ch.b)
	c.queueCap += n
	switch ch.kind {
	case chunkBorrowed:
		c.lent += n
	case chunkMessages:
		c.inBlocks += n
	}
}

// joinLast extends the last of chunks by next if both are consecutive messages of one block, and reports whether it did.
func joinLast(chunks []chunk, next chunk) bool {
	block, ok := next.loan.(*budget.Block)
	if !ok || len(chunks) == 0 || chunks[len(chunks)-1].loan != next.loan {
		return false
	}
	last := &chunks[len(chunks)-1]
	joined, ok := block.Join(last.b, next.b)
	if ok {
		last.b = joined
	}
	return ok
}

// endLoans replaces the borrowed chunks with copies.
func (l *Loop) endLoans(c *Conn) {
	first := slices.IndexFunc(c.queue, func(ch chunk) bool { return ch.loan != nil })
	if first < 0 {
		return
	}
	rest := slices.Clone(c.queue[first:])
	c.queue = c.queue[:first]
	for _, ch := range rest {
		c.queueBytes -= len(ch.b)
		c.countChunk(ch, -1)
		if ch.loan == nil {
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
