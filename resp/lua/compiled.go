package lua

import (
	"github.com/sextantdb/sextant/resp/lua/vm"
)

// Compiled code takes several times the memory of its source, so the engine keeps it only for scripts in use. A script
// without code is compiled again when it runs.

// codeOf returns the compiled code of s.
func (e *Engine) codeOf(s *Script) *vm.Proto {
	p := s.proto.Load()
	if p == nil {
		_, code, _ := shebang(s.Body)
		var err error
		if p, err = vm.Compile(code, scriptSource); err != nil {
			panic("lua: a cached script no longer compiles: " + err.Error())
		}
		e.mu.Lock()
		e.keepCodeLocked(s, p)
		e.mu.Unlock()
	}
	if !s.used.Load() {
		s.used.Store(true)
	}
	return p
}

// keepCodeLocked stores the code of s, and first drops that of other scripts if the total would exceed the limit.
func (e *Engine) keepCodeLocked(s *Script, p *vm.Proto) {
	if e.scripts[s.SHA] != s || s.compiled != nil {
		return
	}
	size, limit := int64(p.Bytes()), e.cacheLimit()
	// Each script that has run since it was last considered gets a second chance.
	for chances := e.compiled.Len(); e.compiled.Len() > 0 && e.codeBytes+size > limit; chances-- {
		if oldest := e.compiled.Front().Value.(*Script); oldest.used.Swap(false) && chances > 0 {
			e.compiled.MoveToBack(oldest.compiled)
		} else {
			e.dropCodeLocked(oldest)
		}
	}
	s.proto.Store(p)
	s.compiled = e.compiled.PushBack(s)
	e.codeBytes += size
	e.bytes.Add(size)
}

func (e *Engine) dropCodeLocked(s *Script) {
	if s.compiled == nil {
		return
	}
	size := int64(s.proto.Swap(nil).Bytes())
	e.compiled.Remove(s.compiled)
	s.compiled = nil
	e.codeBytes -= size
	e.bytes.Add(-size)
}

// DropIdleCode frees the compiled code of the scripts that have not run since the previous call. They stay in the cache.
func (e *Engine) DropIdleCode() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for at := e.compiled.Front(); at != nil; {
		s := at.Value.(*Script)
		if at = at.Next(); !s.used.Swap(false) {
			e.dropCodeLocked(s)
		}
	}
}
