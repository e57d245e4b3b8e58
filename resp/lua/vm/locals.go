package vm

// register returns the register of e if it is a local variable that no closure captures.
func register(e exprNode) (slot int, ok bool) {
	if l, ok := e.(*exprLocal); ok && !l.v.captured {
		return l.v.slot, true
	}
	return 0, false
}

// localArithmetic specializes "local op local" and "local op number" to read the registers directly. It returns nil for other
// expressions.
func (c *compiler) localArithmetic(e *exprBin) evalFn {
	slot, ok := register(e.l)
	if !ok {
		return nil
	}
	left, op, line, names := int32(slot), e.op, e.line, c.operandNames(e)
	if slot, ok := register(e.r); ok {
		right := int32(slot)
		return func(f *frame) Value {
			a, b := f.regs[left], f.regs[right]
			if a.isNumber() && b.isNumber() {
				return Number(compute(op, a.num(), b.num()))
			}
			return f.arith(op, a, b, line, names)
		}
	}
	if k, ok := e.r.(*exprConst); ok && k.v.isNumber() {
		b := k.v.num()
		return func(f *frame) Value {
			a := f.regs[left]
			if a.isNumber() {
				return Number(compute(op, a.num(), b))
			}
			return f.arith(op, a, Number(b), line, names)
		}
	}
	return nil
}

// localElementStore specializes "local[local] = e" to read the registers directly. It returns nil for other targets.
func (c *compiler) localElementStore(target *exprIndex, e exprNode) stmtFn {
	obj, objOK := register(target.obj)
	key, keyOK := register(target.key)
	if !objOK || !keyOK {
		return nil
	}
	val, name, line := c.expr(e), c.describe(target.obj), target.line
	return func(f *frame) signal {
		v := val(f) // it cannot change the two variables, because no closure captures them
		f.setElement(f.regs[obj], f.regs[key], v, line, name)
		return sigNext
	}
}

// setElement is setIndex with a fast path for arrays.
func (f *frame) setElement(obj, key, v Value, line int32, name varName) {
	if t := obj.AsTable(); t != nil && t.meta == nil && !t.readOnly {
		if place := t.element(key); place != nil {
			*place = v
			return
		}
	}
	f.setIndex(obj, key, v, line, name)
}

// localSum specializes "local = local + local". It returns nil for other expressions.
func localSum(slot int, e exprNode, general evalFn) stmtFn {
	bin, ok := e.(*exprBin)
	if !ok || bin.op != '+' {
		return nil
	}
	left, leftOK := register(bin.l)
	right, rightOK := register(bin.r)
	if !leftOK || !rightOK {
		return nil
	}
	return func(f *frame) signal {
		if a, b := f.regs[left], f.regs[right]; a.isNumber() && b.isNumber() {
			f.regs[slot] = Number(a.num() + b.num())
		} else {
			f.regs[slot] = general(f)
		}
		return sigNext
	}
}

// loopVariables are the variables of a generic for loop.
type loopVariables struct {
	declare    []func(*frame, Value)
	key, value int  // their registers, if direct
	direct     bool // there are two, and no closure captures them
}

func newLoopVariables(vars []*local) *loopVariables {
	l := &loopVariables{direct: len(vars) == 2 && !vars[0].captured && !vars[1].captured}
	if l.direct {
		l.key, l.value = vars[0].slot, vars[1].slot
	}
	for _, v := range vars {
		l.declare = append(l.declare, declareFn(v))
	}
	return l
}

// set begins an iteration with a key and its value.
func (l *loopVariables) set(f *frame, k, v Value) {
	if l.direct {
		f.regs[l.key], f.regs[l.value] = k, v
		return
	}
	for _, d := range l.declare {
		d(f, k)
		k, v = v, Nil
	}
}
