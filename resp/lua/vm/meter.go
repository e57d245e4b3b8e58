package vm

import "math"

// Meter bounds the memory of a VM. Everything a script makes is charged; once more than the budget was made, what is
// reachable is weighed and a new budget given, so that what counts is what lives, and garbage is at most a quarter of the
// limit. One object larger than what is left is refused before it is made.
type Meter struct {
	vm     *VM
	limit  int64 // bytes
	made   int64 // since the last weighing
	budget int64
	round  uint16
	live   int64 // at the last weighing
}

// ErrMemory is the text of the error a script gets at its memory limit.
const ErrMemory = "not enough memory"

func (m *Meter) setLimit(bytes int64) {
	if bytes <= 0 {
		bytes = math.MaxInt64 / 2
	}
	m.limit = bytes
	m.renewBudget()
}

// renewBudget shrinks the budget as live memory nears the limit. Its floor keeps measuring from dominating the run.
func (m *Meter) renewBudget() { m.budget = min(max(m.limit-m.live, m.limit/16), m.limit/4) }

// charge counts n bytes that are about to be made, or throws.
func (m *Meter) charge(n int64) {
	if m.made += n; m.made > m.budget {
		m.weigh(n)
	}
}

func (m *Meter) weigh(n int64) {
	if n > m.limit {
		m.made -= n
		m.vm.throwFatal(ErrMemory)
	}
	m.live = m.vm.measure()
	m.made = 0
	if m.live+n > m.limit {
		m.budget = 0
		m.vm.throwFatal(ErrMemory)
	}
	m.live += n
	m.renewBudget()
	m.vm.ticks = 0 // allocating this much took time: check Interrupt
}

// Hold declares that the running built-in function has n bytes in a buffer of its own. They count toward the limit until
// it returns or calls PushString. Call it before the buffer grows.
func (c *Call) Hold(n int) {
	if more := int64(n) - c.held; more > 0 {
		c.th.vm.meter.charge(more)
		c.held += more
	}
}

// Pin makes v count toward the limit while only Go code refers to it, until Unpin or the end of the running built-in function.
func (vm *VM) Pin(v Value) { vm.cur.push(v) }

// Unpin undoes the last Pin.
func (vm *VM) Unpin() { vm.cur.top-- }

// CheckSize ends the script if a temporary copy of n bytes would by itself exceed the limit.
func (vm *VM) CheckSize(n int) {
	if int64(n) > vm.meter.limit {
		vm.throwFatal(ErrMemory)
	}
}

// Limit returns the memory limit in bytes, which is huge if none was set.
func (vm *VM) Limit() int64 { return vm.meter.limit }

// UsedBytes is about how much the VM holds.
func (vm *VM) UsedBytes() int64 { return vm.meter.live + vm.meter.made }

// MadeBytes is how much of that was made since the last weighing, garbage or not.
func (vm *VM) MadeBytes() int64 { return vm.meter.made }

// Settle weighs what is left after a run, so that garbage of one does not count for the next.
func (vm *VM) Settle() {
	vm.meter.live = vm.measure()
	vm.meter.made = 0
	vm.meter.renewBudget()
}

// Discard is Settle without measuring, for a run that has left nothing behind.
func (vm *VM) Discard() { vm.meter.made = 0 }

// measure weighs what can be reached: globals, libraries' roots, the stacks of all started threads.
func (vm *VM) measure() int64 {
	m := &vm.meter
	m.round = m.round%(sharedMark-1) + 1 // never 0, which new objects have
	w := weigher{round: m.round, chunks: map[*chunk]bool{}}
	w.table(vm.Globals)
	w.table(vm.stringMeta)
	for _, v := range vm.Roots {
		w.value(v)
	}
	for i := range vm.scratch.cells {
		w.value(Value{p: cellPointer(&vm.scratch.cells[i])})
	}
	for i := range vm.scratch.funcs {
		w.value(funcValue(&vm.scratch.funcs[i]))
	}
	for _, t := range vm.open { // their goroutines keep them alive
		w.value(Value{p: threadPointer(t)})
	}
	w.value(Value{p: threadPointer(vm.main)})
	for len(w.todo) > 0 {
		last := len(w.todo) - 1
		v := w.todo[last]
		w.todo = w.todo[:last]
		w.open(v)
	}
	return w.sum
}

type weigher struct {
	round  uint16
	sum    int64
	todo   []Value
	chunks map[*chunk]bool // private chunks already counted
}

func (w *weigher) table(t *Table) {
	if t != nil && t.seen != w.round {
		t.seen = w.round
		w.todo = append(w.todo, tableValue(t))
	}
}

func (w *weigher) value(v Value) {
	switch v.Kind() {
	case KindString:
		if s := (*Str)(v.p); s.seen != sharedMark && s.seen != w.round {
			s.seen = w.round
			w.sum += strBytes + int64(len(s.s))
		}
	case KindTable:
		w.table((*Table)(v.p))
	case KindFunction:
		if f := (*Func)(v.p); f.seen != w.round {
			f.seen = w.round
			w.todo = append(w.todo, v)
		}
	case KindThread:
		if t := (*Thread)(v.p); t.seen != w.round {
			t.seen = w.round
			w.todo = append(w.todo, v)
		}
	case kindCell:
		if c := (*cell)(v.p); c.seen != w.round {
			c.seen = w.round
			w.todo = append(w.todo, v)
		}
	}
}

func (w *weigher) open(v Value) {
	switch v.Kind() {
	case KindTable:
		t := (*Table)(v.p)
		w.sum += tableBytes + int64(cap(t.arr))*valueBytes + int64(len(t.nodes))*nodeBytes
		w.table(t.meta)
		for _, e := range t.arr {
			w.value(e)
		}
		for i := range t.nodes {
			w.value(t.nodes[i].key) // a deleted key stays in its node until the next rehash
			w.value(t.nodes[i].val)
		}
	case KindFunction:
		f := (*Func)(v.p)
		w.sum += funcBytes + int64(len(f.upvals))*8
		w.table(f.env)
		if p := f.proto; p != nil && p.chunk.private && !w.chunks[p.chunk] {
			w.chunks[p.chunk] = true
			w.sum += p.chunk.bytes
		}
		for _, c := range f.upvals {
			w.value(Value{p: cellPointer(c)})
		}
	case kindCell:
		w.sum += cellBytes
		w.value((*cell)(v.p).v)
	case KindThread:
		w.thread((*Thread)(v.p))
	}
}

func (w *weigher) thread(t *Thread) {
	t.dropDead()
	w.sum += threadBytes + int64(t.stackUnits)*stackUnitBytes
	w.values(t.stack[:t.top]) // registers and arguments are parts of the stacks
	for _, old := range t.oldStacks {
		w.values(old)
	}
	for _, f := range t.frames {
		w.sum += frameBytes + f.call.held
		w.values(f.call.rets)
		w.value(funcValue(f.fn))
	}
	if t.co != nil {
		w.value(t.co.fn)
	}
}

func (w *weigher) values(all []Value) {
	w.sum += int64(cap(all)) * valueBytes
	for _, v := range all {
		w.value(v)
	}
}
