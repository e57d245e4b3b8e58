package pool

import "sync"

// A single block can be lent to a reader on another goroutine. Until the loan ends, its owner does not write or move it,
// and gives it up with Abandon instead of Free. The owner of a lent block must never be cloned, because the block's
// generation marks the loan.

const maybeLent = 1 // the generation of a block that has been lent; the loan may have ended

type loans struct {
	mu sync.Mutex      // taken before Pool.mu
	of map[*Block]loan // guarded by mu; nil when empty
}

type loan struct {
	readers   int32
	abandoned bool // the last reader frees the block
}

// Lend keeps the content of b valid until Return. REQUIRES: the lock of b's owner.
func (p *Pool) Lend(b *Block) {
	b.word |= maybeLent
	p.loans.mu.Lock()
	defer p.loans.mu.Unlock()
	if p.loans.of == nil {
		p.loans.of = map[*Block]loan{}
		p.mu.Lock()
		p.active++
		p.mu.Unlock()
	}
	l := p.loans.of[b]
	l.readers++
	p.loans.of[b] = l
}

// Lent reports whether a reader may still use b. REQUIRES: the lock of b's owner.
func (p *Pool) Lent(b *Block) bool {
	if b.word&maybeLent == 0 {
		return false
	}
	p.loans.mu.Lock()
	defer p.loans.mu.Unlock()
	_, lent := p.loans.of[b]
	if !lent {
		b.word &^= maybeLent
	}
	return lent
}

// Lent is Pool.Lent for a block of o. REQUIRES: o is attached.
func (o *Owner) Lent(b *Block) bool { return o.pool.Lent(b) }

// Abandon leaves a lent block to its readers. It reports false, and does nothing, if b is not lent.
func (o *Owner) Abandon(b *Block) bool {
	if b.word&maybeLent == 0 {
		return false
	}
	p := o.pool
	p.loans.mu.Lock()
	defer p.loans.mu.Unlock()
	l, lent := p.loans.of[b]
	if !lent {
		b.word &^= maybeLent
		return false
	}
	l.abandoned = true
	p.loans.of[b] = l
	o.bytes -= b.Size()
	p.retained.Add(b.Size())
	return true
}

// Return ends one loan of b. Any goroutine may call it.
func (p *Pool) Return(b *Block) {
	p.loans.mu.Lock()
	defer p.loans.mu.Unlock()
	l := p.loans.of[b]
	l.readers--
	if l.readers > 0 {
		p.loans.of[b] = l
		return
	}
	delete(p.loans.of, b)
	if l.abandoned {
		p.retained.Add(-b.Size())
		p.free(b)
	}
	if len(p.loans.of) == 0 {
		p.loans.of = nil // a map does not shrink
		p.mu.Lock()
		defer p.mu.Unlock()
		p.deactivateLocked()
	}
}

// Retained is the size of the blocks that only clones and borrowers still use.
func (p *Pool) Retained() int64 { return p.retained.Load() }
