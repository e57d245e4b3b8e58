package vm

import "slices"

// Compiled code is a tree of closures, so nested expressions and calls consume the goroutine's stack, and overflowing
// that ends the process. The VM therefore counts stack in units: one per call, and one per levelsPerUnit levels of nested
// code. A thread's peak counts toward the memory limit.
const (
	levelsPerUnit  = 16
	stackUnitBytes = 2 << 10
	maxNesting     = 20000  // units of nested code per thread, in addition to maxDepth calls
	maxCodeDepth   = 100000 // levels in one chunk; each operator of a chain like a+b+c adds one
	keptStackUnits = 8      // units that need no charge at the start of a run
)

// reserveStack charges for the thread's current stack plus extra units.
func (th *Thread) reserveStack(extra int) {
	if units := th.depth + th.nesting + extra; units > th.stackUnits {
		th.vm.meter.charge(int64(units-th.stackUnits) * stackUnitBytes)
		th.stackUnits = units
	}
}

// ReserveDepth charges for the stack of a built-in function that has recursed depth levels.
func (c *Call) ReserveDepth(depth int) { c.th.reserveStack(depth / 4) }

// nested compiles one level of code. At every levelsPerUnit-th level it adds a stack check, so shallow code pays nothing.
func nested[F ~func(*frame) R, R Value | []Value | bool | signal](c *compiler, compile func() F) F {
	c.enter()
	c.chunk.kept += closureBytes
	temps := c.nextTemp
	code, check := compile(), c.depth%levelsPerUnit == 0
	c.depth--
	c.nextTemp = temps
	if !check {
		return code
	}
	return func(f *frame) R {
		th := f.th
		th.nesting++
		if th.nesting > maxNesting {
			f.failf(max(f.fn.proto.line, 1), "stack overflow")
		}
		th.reserveStack(0)
		result := code(f)
		th.nesting--
		return result
	}
}

func (c *compiler) expr(e exprNode) evalFn {
	if eval := c.leaf(e); eval != nil {
		return eval
	}
	return nested(c, func() evalFn { return c.compileExpr(e) })
}

// cond compiles an expression of which only the truth matters.
func (c *compiler) cond(e exprNode) condFn {
	return nested(c, func() condFn { return c.compileCond(e) })
}

func (c *compiler) multi(e exprNode) multiFn {
	return nested(c, func() multiFn { return c.compileMulti(e) })
}

func (c *compiler) statement(s stmtNode) stmtFn {
	return nested(c, func() stmtFn { return c.compileStatement(s) })
}

// operand compiles e, whose value waits in a Go variable while the expressions in later are evaluated. The meter cannot
// see Go variables, so the value is also stored in a temporary register. The register stays reserved until the enclosing
// expression or statement is compiled.
func (c *compiler) operand(e exprNode, later ...exprNode) evalFn {
	if isStable(e) || !slices.ContainsFunc(later, mayCall) {
		return c.expr(e)
	}
	if up, ok := e.(*exprUpval); ok { // the usual callee; this saves a closure call
		return c.upvalueOperand(up.index)
	}
	eval := c.expr(e)
	slot := c.temp()
	c.chunk.kept += closureBytes
	return func(f *frame) Value {
		v := eval(f)
		f.regs[slot] = v
		return v
	}
}

func (c *compiler) temp() (slot int) {
	c.nextTemp++
	c.proto.regs = max(c.proto.regs, c.nextTemp)
	return c.nextTemp - 1
}

// isStable reports whether e's value stays reachable whatever code runs next.
func isStable(e exprNode) bool {
	switch e := e.(type) {
	case *exprConst:
		return true
	case *exprLocal:
		return !e.v.captured
	}
	return false
}

// mayCall reports whether evaluating e can run a function or a metamethod.
func mayCall(e exprNode) bool {
	switch e.(type) {
	case nil, *exprConst, *exprLocal, *exprUpval, *exprDots:
		return false
	}
	return true
}

// setResults copies the values that the function returns out of the stack.
func (f *frame) setResults(values []Value) {
	if len(values) > cap(f.many) {
		f.th.vm.meter.charge(int64(len(values)) * valueBytes)
	}
	f.many = append(f.many[:0], values...)
	f.rets = f.many
}

// dropDead clears the references that finished calls left behind, so that the garbage collector frees whatever the meter
// does not count. Results in flight belong to a frame above depth, which is unlinked but not modified.
func (th *Thread) dropDead() {
	clear(th.stack[th.top:])
	for _, old := range th.oldStacks {
		clear(old[min(th.top, len(old)):])
	}
	clear(th.frames[th.depth:])
	th.frames = th.frames[:th.depth]
	for _, f := range th.frames {
		f.one[0], f.tailFn, f.many, f.rets = Nil, Nil, nil, nil
		if f.fn.goFn == nil {
			f.call = Call{th: th}
		} else {
			f.regs, f.varargs = nil, nil
			clear(f.call.rets[len(f.call.rets):cap(f.call.rets)])
		}
	}
}
