package pool

import "unsafe"

// Grow replaces b by a block with n bytes of content, of which the first keep are those of b. Where the system allows it, a
// large block is remapped instead of copied. REQUIRES: keep <= b.Len() < n.
func (o *Owner) Grow(b *Block, keep, n int) *Block {
	if o.pool != nil && b.pooled() && !o.Shared(b) {
		size := b.Size()
		if to := (*Block)(o.pool.heap.Remap(unsafe.Pointer(b), headerBytes+b.Len(), headerBytes+n)); to != nil {
			to.word += uint64(n-to.Len()) << genBits
			o.bytes += to.Size() - size
			return to
		}
	}
	to := o.Alloc(n)
	copy(to.Bytes(), b.Bytes()[:keep])
	o.Free(b)
	return to
}
