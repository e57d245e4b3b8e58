package lua

import (
	"container/list"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/lua/vm"
)

// Compiled code takes several times the memory of its source, so the engine keeps it only for the scripts and libraries in use.
// The others are compiled again when they run. A stateful library always keeps its code, because its state refers to it.

// code is the entry of a script or a library in the cache of compiled code.
type code struct {
	proto atomic.Pointer[vm.Proto] // nil while it is not kept; written under Engine.mu
	used  atomic.Bool              // it has run since it was last considered for dropping

	library *Library      // immutable; nil for a script
	element *list.Element // in Engine.compiled; guarded by Engine.mu
}

func (c *code) markUsed() {
	if !c.used.Load() {
		c.used.Store(true)
	}
}

func (c *code) bytes() int64 {
	if p := c.proto.Load(); p != nil {
		return int64(p.Bytes())
	}
	return 0
}

func recompile(text, source string) *vm.Proto {
	p, err := vm.Compile(text, source)
	if err != nil {
		panic("lua: cached source no longer compiles: " + err.Error())
	}
	return p
}

// codeOf returns the compiled code of s.
func (e *Engine) codeOf(s *Script) *vm.Proto {
	p := s.code.proto.Load()
	if p == nil {
		_, text, _ := shebang(s.Body)
		p = recompile(text, scriptSource)
		e.mu.Lock()
		if e.scripts[s.SHA] == s {
			e.keepCodeLocked(&s.code, p)
		}
		e.mu.Unlock()
	}
	s.code.markUsed()
	return p
}

// libraryCode returns the compiled code of l.
func (e *Engine) libraryCode(l *Library) *vm.Proto {
	p := l.code.proto.Load()
	if p == nil {
		_, _, text, _ := metadata(l.Code)
		p = recompile(text, librarySource)
		e.mu.Lock()
		if e.Libraries().byName[l.Name] == l {
			e.keepCodeLocked(&l.code, p)
		}
		e.mu.Unlock()
	}
	return p
}

// keepCodeLocked stores p in c, and first drops other code if the total would exceed the limit.
func (e *Engine) keepCodeLocked(c *code, p *vm.Proto) {
	if c.element != nil {
		return
	}
	size, limit := int64(p.Bytes()), e.cacheLimit()
	// Code that has run since it was last considered gets a second chance.
	for chances := e.compiled.Len(); e.compiled.Len() > 0 && e.codeBytes+e.libraryCodeBytes+size > limit; chances-- {
		if oldest := e.compiled.Front().Value.(*code); oldest.used.Swap(false) && chances > 0 {
			e.compiled.MoveToBack(oldest.element)
		} else {
			e.dropCodeLocked(oldest)
		}
	}
	c.proto.Store(p)
	c.element = e.compiled.PushBack(c)
	e.countCodeLocked(c, size)
}

func (e *Engine) dropCodeLocked(c *code) {
	if c.element == nil {
		return
	}
	e.countCodeLocked(c, -c.bytes())
	e.compiled.Remove(c.element)
	c.proto.Store(nil)
	c.element = nil
	if c.library != nil {
		e.dropLocked(true) // interpreters refer to the libraries that they have run
	}
}

func (e *Engine) countCodeLocked(c *code, size int64) {
	if c.library != nil {
		e.libraryCodeBytes += size
		return
	}
	e.codeBytes += size
	e.bytes.Add(size)
}

func (e *Engine) dropCodeIfLocked(drop func(*code) bool) {
	for at := e.compiled.Front(); at != nil; {
		c := at.Value.(*code)
		at = at.Next()
		if drop(c) {
			e.dropCodeLocked(c)
		}
	}
}

// DropIdleCode frees the compiled code of the scripts and libraries that have not run since the previous call. They stay loaded.
func (e *Engine) DropIdleCode() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dropCodeIfLocked(func(c *code) bool { return !c.used.Swap(false) })
}
