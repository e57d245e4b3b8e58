package vm

// Stateful reports whether a call of one of the functions might change something that a later call can see. It errs towards true.
//
// State is either a variable that a reachable closure assigns, or a reachable table that is written. A write needs both a table
// that escapes from plain indexing and code that writes to a table it did not create, so constant tables do not count.
//
// REQUIRES: the functions were compiled with CompileOptions.Analyze, and the globals are read-only.
func Stateful(functions []*Func) bool {
	var todo []Value
	for _, f := range functions {
		todo = append(todo, f.Value())
	}
	seen := map[Value]bool{}
	escapes, writes := false, false
	for len(todo) > 0 {
		v := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if v.Kind() < KindTable || seen[v] {
			continue
		}
		seen[v] = true
		if t := writableTable(v); t != nil {
			if t.meta != nil {
				return true
			}
			todo = appendContents(todo, t)
		} else if f := v.AsFunc(); f != nil && f.proto != nil {
			writes = writes || f.proto.effects.writesTables
			for i, use := range f.proto.effects.upvals {
				if use.assigned {
					return true
				}
				escapes = escapes || hasTableAt(f.upvals[i].v, use.escapes)
				todo = append(todo, f.upvals[i].v)
			}
		} else if f != nil && len(f.upvals) > 0 || v.Kind() == KindThread {
			return true // an iterator such as that of string.gmatch, or a coroutine
		}
	}
	return escapes && writes
}

func writableTable(v Value) *Table {
	if t := v.AsTable(); t != nil && !t.readOnly {
		return t
	}
	return nil
}

func appendContents(to []Value, t *Table) []Value {
	t.Each(func(k, v Value) bool {
		to = append(to, k, v)
		return true
	})
	return to
}

// hasTableAt reports whether depth index operations can lead from v to a writable table.
func hasTableAt(v Value, depth int) bool {
	for level := []Value{v}; len(level) > 0; depth-- {
		var next []Value
		seen := map[*Table]bool{}
		for _, v := range level {
			if t := writableTable(v); t != nil && !seen[t] {
				if depth == 0 {
					return true
				}
				seen[t] = true
				next = appendContents(next, t)
			}
		}
		level = next
	}
	return false
}
