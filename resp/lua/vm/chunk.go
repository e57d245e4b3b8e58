package vm

import (
	"math"
	"strings"
)

// Estimated costs of compiling, in bytes.
const (
	chunkBytes        = 256
	tokenBytes        = 96   // syntax tree and closures
	sourceFactor      = 3    // the source, its constants, and their names in error messages
	compileLevelBytes = 2048 // the compiler's stack per level of nesting
)

// Average sizes of what remains after compiling, in bytes.
const (
	closureBytes = 32  // a statement, an expression or an argument list
	leafBytes    = 24  // a shared closure
	protoBytes   = 192 // a function, with its effects
)

// chunk is what the functions of one compilation share. It is immutable once that has ended.
type chunk struct {
	bytes   int64      // needed for compiling
	kept    int64      // of the compiled code, without the source and the names
	names   []variable // see varName
	depth   int        // deepest nesting
	limit   int64      // 0: none
	private bool       // a script compiled it, so it belongs to one VM and counts toward that VM's limit
	analyze bool       // see CompileOptions
}

// CompileOptions configure CompileWith.
type CompileOptions struct {
	// MemoryLimit bounds the memory used for compiling, in bytes; 0 is no limit.
	MemoryLimit int64
	// Debug has the code report its lines to VM.Line.
	Debug bool
	// Analyze records what Stateful needs to know about each function.
	Analyze bool
}

// CompileWith is Compile with options.
func CompileWith(src, source string, o CompileOptions) (*Proto, error) {
	return compile(src, source, o.Debug, &chunk{limit: o.MemoryLimit, analyze: o.Analyze})
}

func (k *chunk) charge(n int) {
	k.bytes += int64(n)
	if k.limit > 0 && k.bytes+int64(k.depth)*compileLevelBytes > k.limit {
		panic(syntaxError(ErrMemory))
	}
}

// constant makes a string constant. A private chunk's constants can outlive it, so they must not refer to its source.
func (k *chunk) constant(s string) *Str {
	if !k.private {
		return constStr(s)
	}
	return &Str{kind: KindString, hashed: true, hash: hashString(s), s: strings.Clone(s)}
}

// sharedMark is Str.seen of a constant that several VMs use. The meter neither counts nor marks it.
const sharedMark = math.MaxUint16

// enter begins a level of nested code.
func (c *compiler) enter() {
	c.depth++
	if c.depth > maxCodeDepth {
		panic(syntaxError(chunkID(c.source) + ": function or expression too complex"))
	}
	c.chunk.depth = max(c.chunk.depth, c.depth)
	c.chunk.charge(0)
}

// load implements load and loadstring.
func load(c *Call, src, name string) {
	vm := c.th.vm
	k := &chunk{limit: vm.meter.limit, private: true}
	p, err := compile(src, name, false, k)
	c.th.reserveStack(k.depth * compileLevelBytes / stackUnitBytes)
	vm.meter.charge(k.bytes)
	if err != nil {
		c.Push(Nil, vm.NewString(err.Error()))
		return
	}
	c.Push1(vm.Load(p).Value())
}
