package arena

import "unsafe"

// Bytes is the block's memory.
func (h *Heap) Bytes(r Ref) []byte { return unsafe.Slice((*byte)(h.At(r)), h.Size(r)) }
