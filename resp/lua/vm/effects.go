package vm

import "slices"

// effects is a conservative summary of what a function, including the functions nested in it, can do to values that existed
// before it was called. See Stateful.
type effects struct {
	upvals []upvalueUse // by index
	// writesTables: it may write to a table that the running call did not create.
	writesTables bool
}

// upvalueUse describes how a function uses one upvalue.
type upvalueUse struct {
	assigned bool
	// escapes is the smallest number of index operations after which the result is used for anything but reading: 0 for f(t) or
	// t.x = 1, and 1 for f(t.x). Values at that depth or below can reach any part of the program.
	escapes int
}

// maxEscapeDepth bounds upvalueUse.escapes. Deeper values are assumed to escape.
const maxEscapeDepth = 8

// analyzer computes the effects of one function.
type analyzer struct {
	effects
	all     map[*function]*effects // receives the results, also those of nested functions
	fresh   map[*local]bool        // every value assigned to it so far is a table constructor
	written []*local               // locals through which a table is written
}

func analyze(fn *function, all map[*function]*effects) *effects {
	a := &analyzer{all: all, fresh: map[*local]bool{}}
	a.upvals = slices.Repeat([]upvalueUse{{escapes: maxEscapeDepth}}, len(fn.upvals))
	a.block(fn.body)
	a.writesTables = a.writesTables || slices.ContainsFunc(a.written, func(v *local) bool { return !a.fresh[v] })
	all[fn] = &effects{upvals: a.upvals, writesTables: a.writesTables}
	return all[fn]
}

func (a *analyzer) block(body []stmtNode) {
	for _, s := range body {
		a.statement(s)
	}
}

func (a *analyzer) statement(s stmtNode) {
	switch s := s.(type) {
	case *stmtLocal:
		a.values(s.exprs...)
		for i, v := range s.vars {
			a.fresh[v] = len(s.exprs) == 0 || isConstructor(s.exprs, i)
		}
	case *stmtAssign:
		a.values(s.exprs...)
		for i, target := range s.targets {
			a.assign(target, isConstructor(s.exprs, i))
		}
	case *stmtCall:
		a.values(s.call)
	case *stmtDo:
		a.block(s.body)
	case *stmtWhile:
		a.values(s.cond)
		a.block(s.body)
	case *stmtRepeat:
		a.block(s.body)
		a.values(s.cond)
	case *stmtIf:
		a.values(s.conds...)
		for _, body := range s.bodies {
			a.block(body)
		}
	case *stmtNumFor:
		a.values(s.from, s.to, s.step)
		a.block(s.body)
	case *stmtGenFor:
		if t := iteratedTable(s); t != nil {
			a.expr(t, 1)
		} else {
			a.values(s.exprs...)
		}
		a.block(s.body)
	case *stmtLocalFunc:
		a.nested(s.fn)
	case *stmtReturn:
		a.values(s.exprs...)
	case *stmtAt:
		a.statement(s.s)
	case *stmtBreak, nil:
	default:
		panic("vm: no analysis for a statement")
	}
}

func isConstructor(exprs []exprNode, i int) bool {
	if i >= len(exprs) {
		return false
	}
	_, ok := exprs[i].(*exprTable)
	return ok
}

// iteratedTable returns t if the loop is over pairs(t) or ipairs(t), and otherwise nil.
func iteratedTable(s *stmtGenFor) exprNode {
	if call, ok := s.exprs[0].(*exprCall); ok && len(s.exprs) == 1 && len(call.args) == 1 {
		if name := globalName(call.fn); name == "pairs" || name == "ipairs" {
			return call.args[0]
		}
	}
	return nil
}

func globalName(e exprNode) string {
	if g, ok := e.(*exprGlobal); ok {
		return g.name.s
	}
	return ""
}

// tableFunction returns "insert" for the expression table.insert, and "" for an expression of another form.
func tableFunction(e exprNode) (name string) {
	if index, ok := e.(*exprIndex); ok && globalName(index.obj) == "table" {
		if key, ok := index.key.(*exprConst); ok {
			name, _ = key.v.AsString()
		}
	}
	return name
}

func writesFirstArgument(tableFunction string) bool {
	return tableFunction == "insert" || tableFunction == "remove" || tableFunction == "sort"
}

func (a *analyzer) assign(target exprNode, constructor bool) {
	switch t := target.(type) {
	case *exprLocal:
		a.fresh[t.v] = a.fresh[t.v] && constructor
	case *exprUpval:
		a.upvals[t.index].assigned = true
	case *exprIndex:
		a.values(t.obj, t.key)
		a.write(t.obj)
	case *exprGlobal: // the globals are read-only
	default:
		panic("vm: no analysis for an assignment")
	}
}

func (a *analyzer) write(table exprNode) {
	if l, ok := table.(*exprLocal); ok {
		a.written = append(a.written, l.v)
	} else {
		a.writesTables = true
	}
}

// values visits expressions whose results escape.
func (a *analyzer) values(exprs ...exprNode) {
	for _, e := range exprs {
		a.expr(e, 0)
	}
}

// expr visits an expression whose result escapes after depth index operations.
func (a *analyzer) expr(e exprNode, depth int) {
	switch e := e.(type) {
	case *exprUpval:
		a.upvals[e.index].escapes = min(a.upvals[e.index].escapes, depth)
	case *exprGlobal:
		switch e.name.s { // these can write to any table that they are given, or lead to a function that can
		case "table", "rawset", "setmetatable", "_G", "load", "loadstring":
			a.writesTables = true
		}
	case *exprIndex:
		if name := tableFunction(e); name == "" || writesFirstArgument(name) {
			a.expr(e.obj, depth+1)
			a.values(e.key)
		}
	case *exprCall:
		if writesFirstArgument(tableFunction(e.fn)) && len(e.args) > 0 {
			a.write(e.args[0])
		} else {
			a.values(e.fn)
		}
		a.values(e.args...)
	case *exprMethod:
		a.values(e.obj)
		a.values(e.args...)
	case *exprParen:
		a.expr(e.e, depth)
	case *exprAt:
		a.expr(e.e, depth)
	case *exprBin:
		a.values(e.l, e.r)
	case *exprUn:
		a.expr(e.e, maxEscapeDepth) // the result is not the operand
	case *exprTable:
		a.values(e.items...)
		a.values(e.keys...)
		a.values(e.vals...)
	case *exprFunc:
		a.nested(e.fn)
	case *exprConst, *exprDots, *exprLocal, nil:
	default:
		panic("vm: no analysis for an expression")
	}
}

func (a *analyzer) nested(fn *function) {
	inner := analyze(fn, a.all)
	a.writesTables = a.writesTables || inner.writesTables
	for i, up := range fn.upvals {
		use := inner.upvals[i]
		if up.local != nil {
			a.fresh[up.local] = a.fresh[up.local] && !use.assigned
			continue
		}
		own := &a.upvals[up.index]
		own.assigned, own.escapes = own.assigned || use.assigned, min(own.escapes, use.escapes)
	}
}
