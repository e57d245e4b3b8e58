package vm

// Reads of constants and variables make up most of a script. Those that do not depend on their line share one closure per
// chunk, and the common reads through a global take one closure instead of a tree.

// leaf identifies a closure that can be shared.
type leaf struct {
	kind  leafKind
	value Value // the constant, or the name of the global
	field *Str
	index int // of the register or upvalue
	temp  int // the register that keeps the result
}

type leafKind uint8

const (
	leafConstant leafKind = iota
	leafRegister
	leafCell
	leafUpvalue
	leafUpvalueOperand
	leafCallee
)

// share returns the chunk's closure for l, and builds it on first use.
func (c *compiler) share(l leaf, build func() evalFn) evalFn {
	eval := c.leaves[l]
	if eval == nil {
		eval = build()
		c.leaves[l] = eval
		c.chunk.kept += leafBytes
	}
	return eval
}

// leaf compiles a constant, a local variable or an upvalue. It returns nil for other expressions.
func (c *compiler) leaf(e exprNode) evalFn {
	switch e := e.(type) {
	case *exprConst:
		v := e.v
		return c.share(leaf{kind: leafConstant, value: v}, func() evalFn { return func(*frame) Value { return v } })
	case *exprLocal:
		slot := e.v.slot
		if e.v.captured {
			return c.share(leaf{kind: leafCell, index: slot}, func() evalFn {
				return func(f *frame) Value { return (*cell)(f.regs[slot].p).v }
			})
		}
		return c.share(leaf{kind: leafRegister, index: slot}, func() evalFn { return func(f *frame) Value { return f.regs[slot] } })
	case *exprUpval:
		i := e.index
		return c.share(leaf{kind: leafUpvalue, index: i}, func() evalFn { return func(f *frame) Value { return f.fn.upvals[i].v } })
	}
	return nil
}

// upvalueOperand reads upvalue i and keeps it in a temporary register; see operand.
func (c *compiler) upvalueOperand(i int) evalFn {
	temp := c.temp()
	return c.share(leaf{kind: leafUpvalueOperand, index: i, temp: temp}, func() evalFn {
		return func(f *frame) Value {
			v := f.fn.upvals[i].v
			f.regs[temp] = v
			return v
		}
	})
}

// callee compiles the function of a call. The call sets frame.line before it evaluates the result, so a global or its field
// on the line of the call needs no line of its own.
func (c *compiler) callee(e *exprCall) evalFn {
	fn, field := e.fn, (*Str)(nil)
	if x, ok := fn.(*exprIndex); ok && x.line == e.line && constantString(x.key) != nil {
		fn, field = x.obj, constantString(x.key)
	}
	g, ok := fn.(*exprGlobal)
	if !ok || g.line != e.line {
		return c.operand(e.fn, e.args...)
	}
	global, temp := g.name, c.temp()
	return c.share(leaf{kind: leafCallee, value: strValue(global), field: field, temp: temp}, func() evalFn {
		if field == nil {
			return func(f *frame) Value {
				v := f.global(global, f.line)
				f.regs[temp] = v
				return v
			}
		}
		name := c.describe(g)
		return func(f *frame) Value {
			line := f.line
			v := f.field(f.global(global, line), field, line, name)
			f.regs[temp] = v
			return v
		}
	})
}

// globalElement compiles a constant index into a global, such as KEYS[1]. It returns nil for other expressions.
func (c *compiler) globalElement(e *exprIndex) evalFn {
	g, isGlobal := e.obj.(*exprGlobal)
	k, isConst := e.key.(*exprConst)
	if !isGlobal || !isConst || g.line != e.line || k.v != Int(int(int32(k.v.num()))) {
		return nil
	}
	global, i, line, name := g.name, int32(k.v.num()), e.line, c.describe(g)
	return func(f *frame) Value {
		o := f.global(global, line)
		if t := o.AsTable(); t != nil {
			if v := t.GetInt(int(i)); !v.IsNil() || t.meta == nil {
				return v
			}
		}
		return f.index(o, Int(int(i)), line, name)
	}
}

// constantString returns e if it is a string constant, and otherwise nil.
func constantString(e exprNode) *Str {
	if k, ok := e.(*exprConst); ok {
		return k.v.str()
	}
	return nil
}

func (f *frame) global(name *Str, line int32) Value {
	env := f.fn.env
	if v := env.getStr(name); !v.IsNil() || env.meta == nil {
		return v
	}
	return f.index(tableValue(env), strValue(name), line, unnamed)
}

func (f *frame) field(obj Value, key *Str, line int32, name varName) Value {
	if t := obj.AsTable(); t != nil {
		if v := t.getStr(key); !v.IsNil() || t.meta == nil {
			return v
		}
	}
	return f.index(obj, strValue(key), line, name)
}
