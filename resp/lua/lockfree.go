package lua

import "sync/atomic"

// This file lets EVALSHA find its script and an interpreter without Engine.mu.

// scriptCache is a direct-mapped cache of Engine.scripts. It is written under Engine.mu.
type scriptCache [1024]atomic.Pointer[Script]

// entry returns the place of a 40-byte digest.
func (c *scriptCache) entry(sha []byte) *atomic.Pointer[Script] {
	h := uint(0)
	for _, digit := range sha[:4] {
		h = h*31 + uint(digit)
	}
	return &c[h%uint(len(c))]
}

// clear empties the cache. The next Find of each script then updates the eviction order.
func (c *scriptCache) clear() {
	for i := range c {
		if c[i].Load() != nil {
			c[i].Store(nil)
		}
	}
}

// reserved holds the idle interpreter of one event loop.
type reserved struct {
	idle  atomic.Pointer[interp]
	bytes atomic.Int64 // size of idle
	_     [48]byte     // one cache line per loop
}

func (e *Engine) reservedFor(h Host) *reserved {
	i := int32(h.LoopIndex() % len(e.reserved))
	for last := e.lastReserved.Load(); last < i; last = e.lastReserved.Load() {
		e.lastReserved.CompareAndSwap(last, i)
	}
	return &e.reserved[i]
}

func (e *Engine) takeReserved(r *reserved) *interp {
	if in := r.idle.Swap(nil); in != nil && in.epoch == e.pools[0].epoch.Load() {
		return in
	}
	return e.take(false)
}

func (e *Engine) giveReserved(r *reserved, in *interp) {
	in.reset()
	if bytes := in.weighed; bytes <= in.vm.Limit() && r.idle.CompareAndSwap(nil, in) {
		r.bytes.Store(bytes)
		return
	}
	e.give(in)
}

func (e *Engine) reservedBytes() (n int64) {
	for i := range e.lastReserved.Load() + 1 {
		if r := &e.reserved[i]; r.idle.Load() != nil {
			n += r.bytes.Load()
		}
	}
	return n
}
