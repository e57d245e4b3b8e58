package vm

// register returns the register of e if it is a local variable that no closure captures.
func register(e exprNode) (slot int, ok bool) {
	if l, ok := e.(*exprLocal); ok && !l.v.captured {
		return l.v.slot, true
	}
	return 0, false
}

// localArithmetic specializes "local op local" and "local op number" to read the registers directly. general handles all other
// expressions, and operands that turn out not to be numbers.
func localArithmetic(e *exprBin, general evalFn) evalFn {
	left, ok := register(e.l)
	if !ok {
		return general
	}
	op := e.op
	if right, ok := register(e.r); ok {
		return func(f *frame) Value {
			if a, b := f.regs[left], f.regs[right]; a.isNumber() && b.isNumber() {
				return Number(compute(op, a.num(), b.num()))
			}
			return general(f)
		}
	}
	if k, ok := e.r.(*exprConst); ok && k.v.isNumber() {
		b := k.v.num()
		return func(f *frame) Value {
			if a := f.regs[left]; a.isNumber() {
				return Number(compute(op, a.num(), b))
			}
			return general(f)
		}
	}
	return general
}
