package lua

import (
	"cmp"
	"container/list"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
)

// Bounds of the engine.
const (
	// evalScripts is how many scripts sent with EVAL are kept for EVALSHA; those of SCRIPT LOAD are kept until SCRIPT
	// FLUSH, as in Redis.
	evalScripts = 500
	// idleMachines is how many machines wait in the pool.
	idleMachines = 16
)

// pool is idle machines of one sort.
type pool struct {
	idle  []*interp
	bytes int64         // of them, as they were when last given back
	epoch atomic.Uint64 // machines from before a flush are not taken back
}

// Options configure an Engine. Functions may be nil.
type Options struct {
	// MemoryLimit is how many bytes the values of one machine may take; 0 is no bound.
	MemoryLimit func() int64
	// CacheLimit is how many bytes the compiled code of scripts and stateless libraries may take, and separately the source
	// of the scripts sent with EVAL, and that of the scripts of CompileReused.
	// The newest script is kept even if it is larger. 0 is no bound.
	CacheLimit func() int64
	// Log takes what scripts say with redis.log.
	Log func(level int, text string)
	// Seconds is os.clock.
	Seconds func() float64
	// LoadInterrupt is asked while the code of a library runs at its loading, with when that began; a text ends it. nil: never.
	LoadInterrupt func() func() string
	// Version is redis.REDIS_VERSION, "7.2.4".
	Version string
}

// Engine runs scripts and functions.
type Engine struct {
	o Options

	anyStrays atomic.Bool // some script Strays

	mu               sync.Mutex
	scripts          map[string]*Script // by SHA1 in lower-case hex
	evaluated        scriptLRU          // the scripts of EVAL
	reused           scriptLRU          // see CompileReused
	compiled         list.List          // of *code, oldest first; see compiled.go
	codeBytes        int64              // of the scripts among it
	libraryCodeBytes int64              // of the libraries among it
	evicted          int64
	loads            uint64  // counts the calls of SCRIPT LOAD
	pools            [2]pool // machines for scripts, and for functions
	made             int32   // machines so far: each has a sequence of random numbers of its own, the first Redis'

	bytes        atomic.Int64              // of all scripts and their code; written under mu
	libs         atomic.Pointer[Libraries] // written under mu
	cache        scriptCache
	lastReserved atomic.Int32 // the highest index of reserved that has been used
	reserved     [128]reserved
}

// New makes an Engine.
func New(o Options) *Engine {
	if o.MemoryLimit == nil {
		o.MemoryLimit = func() int64 { return 0 }
	}
	if o.CacheLimit == nil {
		o.CacheLimit = func() int64 { return 0 }
	}
	if o.Log == nil {
		o.Log = func(int, string) {}
	}
	if o.Seconds == nil {
		o.Seconds = func() float64 { return 0 }
	}
	if o.Version == "" {
		o.Version = "7.2.4"
	}
	e := &Engine{o: o, scripts: map[string]*Script{}}
	e.libs.Store(noLibraries())
	e.evaluated.reset()
	e.reused.reset()
	return e
}

// MemoryLimit returns the current value of Options.MemoryLimit.
func (e *Engine) MemoryLimit() int64 { return e.o.MemoryLimit() }

func (e *Engine) cacheLimit() int64 {
	if limit := e.o.CacheLimit(); limit > 0 {
		return limit
	}
	return math.MaxInt64
}

// CacheBytes is the memory of the cached scripts and their compiled code. It takes no lock.
func (e *Engine) CacheBytes() int64 { return e.bytes.Load() }

// LoadedBytes is the memory that only SCRIPT FLUSH can free: the source of the scripts of SCRIPT LOAD.
func (e *Engine) LoadedBytes() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.bytes.Load() - e.codeBytes - e.evaluated.bytes - e.reused.bytes
}

const shaLen = 40

// Find returns the script with this SHA1, in any case, or nil.
func (e *Engine) Find(sha []byte) *Script {
	if len(sha) != shaLen {
		return nil
	}
	if s := e.cache.entry(sha).Load(); s != nil && s.SHA == string(sha) {
		return s
	}
	var low [shaLen]byte
	for i, c := range sha {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		low[i] = c
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.scripts[string(low[:])]
	if s == nil {
		return nil
	}
	e.cache.entry(low[:]).Store(s)
	if lru := s.lru; lru != nil {
		lru.remove(s)
		lru.push(s)
	}
	return s
}

// Compile returns the script with this text, from the cache or new. load: it came by SCRIPT LOAD.
func (e *Engine) Compile(body []byte, load bool) (*Script, resp.Error) {
	if !load {
		return e.add(body, &e.evaluated)
	}
	s, err := e.add(body, nil)
	if s != nil {
		e.mu.Lock()
		e.loads++
		s.loadedAt = e.loads
		e.mu.Unlock()
	}
	return s, err
}

// IsLoaded reports whether the script with this lower-case digest came by SCRIPT LOAD.
func (e *Engine) IsLoaded(sha string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.scripts[sha]
	return s != nil && s.loadedAt != 0
}

// Loaded returns the digests of the scripts of SCRIPT LOAD that fit in maxBytes, beginning with the one that was loaded last.
func (e *Engine) Loaded(maxBytes int64) (digests []string) {
	type entry struct {
		script   *Script
		loadedAt uint64
	}
	var loaded []entry
	e.mu.Lock()
	for _, s := range e.scripts {
		if s.loadedAt != 0 {
			loaded = append(loaded, entry{s, s.loadedAt})
		}
	}
	e.mu.Unlock()
	slices.SortFunc(loaded, func(a, b entry) int { return cmp.Compare(b.loadedAt, a.loadedAt) })
	for _, next := range loaded {
		if size := next.script.bytes(); size <= maxBytes {
			digests, maxBytes = append(digests, next.script.SHA), maxBytes-size
		}
	}
	return digests
}

// CompileReused is Compile for a script that a client has sent to another node with EVAL, and now calls by its digest. Only other such
// scripts evict it. A script that is in constant use may be rare on this shard, where those that run once would soon displace it.
func (e *Engine) CompileReused(body []byte) (*Script, resp.Error) { return e.add(body, &e.reused) }

// add caches a script in a list, or pins it if that is nil. It never makes a cached script easier to evict.
func (e *Engine) add(body []byte, to *scriptLRU) (*Script, resp.Error) {
	sha := Digest(body)
	if s := e.Find([]byte(sha)); s != nil {
		if to != &e.evaluated {
			e.mu.Lock()
			e.promoteLocked(s, to)
			e.mu.Unlock()
		}
		return s, ""
	}
	s, proto, err := compile(sha, body, e.MemoryLimit())
	if err != "" {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if there := e.scripts[sha]; there != nil { // another loop was quicker
		if to != &e.evaluated {
			e.promoteLocked(there, to)
		}
		return there, ""
	}
	e.scripts[sha] = s
	e.bytes.Add(s.bytes())
	if to == nil {
		return s, "" // applications load many scripts that they never run, so the code is not kept yet
	}
	e.insertLocked(s, to)
	e.keepCodeLocked(&s.code, proto)
	return s, ""
}

// insertLocked adds a script to a list, and evicts the oldest ones beyond the limits.
func (e *Engine) insertLocked(s *Script, to *scriptLRU) {
	e.cache.clear()
	to.push(s)
	for limit := e.cacheLimit(); to.count > evalScripts || to.count > 1 && to.bytes > limit; {
		e.evictLocked(to.oldest())
	}
}

func (e *Engine) evictLocked(s *Script) {
	s.lru.remove(s)
	e.dropCodeLocked(&s.code)
	delete(e.scripts, s.SHA)
	e.bytes.Add(-s.bytes())
	e.evicted++
}

// promoteLocked moves a script to another list, or pins it if that is nil. A flushed script keeps its stale links, which must not be
// followed.
func (e *Engine) promoteLocked(s *Script, to *scriptLRU) {
	if s.lru == nil || s.lru == to || e.scripts[s.SHA] != s {
		return
	}
	s.lru.remove(s)
	if to != nil {
		e.insertLocked(s, to)
	}
}

// Flush forgets all scripts (SCRIPT FLUSH).
func (e *Engine) Flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.scripts = map[string]*Script{}
	e.evaluated.reset()
	e.reused.reset()
	e.dropCodeIfLocked(func(c *code) bool { return c.library == nil })
	e.bytes.Store(0)
	e.cache.clear()
	e.dropLocked(false)
	for i := range e.reserved {
		e.reserved[i].idle.Store(nil)
	}
}

func (e *Engine) poolOf(functions bool) *pool {
	if functions {
		return &e.pools[1]
	}
	return &e.pools[0]
}

// dropLocked forgets the machines of one sort, with all they hold.
func (e *Engine) dropLocked(functions bool) {
	p := e.poolOf(functions)
	p.idle, p.bytes = nil, 0
	p.epoch.Add(1)
}

// take gets a machine for a run.
func (e *Engine) take(functions bool) *interp {
	e.mu.Lock()
	p := e.poolOf(functions)
	if n := len(p.idle); n > 0 {
		in := p.idle[n-1]
		p.idle[n-1] = nil
		p.idle = p.idle[:n-1]
		p.bytes -= in.weighed
		e.mu.Unlock()
		return in
	}
	epoch := p.epoch.Load()
	e.mu.Unlock()
	in := newInterp(e, functions)
	in.epoch = epoch
	return in
}

// seed is what a new machine's random numbers begin with.
func (e *Engine) seed() int32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.made++
	return e.made - 1
}

// give puts a machine back.
func (e *Engine) give(in *interp) {
	in.reset()
	if in.weighed > in.vm.Limit() {
		return // state that functions keep between calls has outgrown the limit; the next call starts afresh
	}
	e.mu.Lock()
	if p := e.poolOf(in.functions); in.epoch == p.epoch.Load() && len(p.idle) < idleMachines {
		p.idle = append(p.idle, in)
		p.bytes += in.weighed
	}
	e.mu.Unlock()
}

// ResetStats zeroes what CONFIG RESETSTAT zeroes.
func (e *Engine) ResetStats() {
	e.mu.Lock()
	e.evicted = 0
	e.mu.Unlock()
}

// Numbers are what INFO shows.
type Numbers struct {
	Scripts, ScriptBytes, EvictedScripts int64
	Libraries, Functions, FunctionBytes  int64
	EvalVMBytes, FunctionVMBytes         int64
}

// Numbers counts. Any goroutine.
func (e *Engine) Numbers() Numbers {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := Numbers{Scripts: int64(len(e.scripts)), ScriptBytes: e.bytes.Load(), EvictedScripts: e.evicted, EvalVMBytes: e.pools[0].bytes + e.reservedBytes(), FunctionVMBytes: e.pools[1].bytes}
	n.Libraries, n.Functions, n.FunctionBytes = e.Libraries().count()
	n.FunctionVMBytes += e.Libraries().instanceBytes()
	return n
}
