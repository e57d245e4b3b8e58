package vm

type coStatus uint8

const (
	coSuspended coStatus = iota
	coRunning
	coNormal // it has resumed another coroutine
	coDead
)

var coStatusNames = [...]*Str{constStr("suspended"), constStr("running"), constStr("normal"), constStr("dead")}

// coroutine is the state of a Thread other than the main one.
type coroutine struct {
	fn      Value
	carrier *carrier // nil before the first resume and after the end
	index   int      // in VM.open, while it has a carrier
	// transfer are the values of the current switch. They stay on the sender's stack, so the receiver copies them at once.
	transfer []Value
	err      *Error
	status   coStatus
	closing  bool // the next resume ends it
}

func (vm *VM) openCoroutine() {
	vm.Library("coroutine", map[string]GoFunc{
		"create": func(c *Call) { c.Push1(c.create(c.Func(1))) },
		"resume": coResume, "running": coCurrent, "status": coGetStatus, "wrap": coWrap, "yield": coYield,
	})
}

func (c *Call) create(fn Value) Value {
	if fn.AsFunc().goFn != nil {
		c.ArgError(1, "Lua function expected")
	}
	vm := c.th.vm
	vm.meter.charge(threadBytes)
	t := vm.newThread()
	t.co = &coroutine{fn: fn}
	return Value{p: threadPointer(t)}
}

func (t *Thread) status() coStatus {
	if t.co == nil {
		return coRunning
	}
	return t.co.status
}

func (t *Thread) setStatus(s coStatus) {
	if t.co != nil {
		t.co.status = s
	}
}

// runCoroutine runs the function of t on its carrier.
func (t *Thread) runCoroutine() {
	co := t.co
	if !co.closing {
		co.transfer, co.err = t.protect(co.fn, co.transfer, 0)
	}
	co.status = coDead
}

// resume runs t until it yields or ends, and adds the values that it passes back to the results of c.
func (c *Call) resume(t *Thread, args []Value) *Error {
	th, vm, co := c.th, c.th.vm, t.co
	if status := t.status(); status != coSuspended {
		return &Error{Value: String("cannot resume " + coStatusNames[status].s + " coroutine")}
	}
	if co.carrier == nil {
		if len(vm.open) >= maxThreads {
			return &Error{Value: String("too many coroutines")}
		}
		t.attach()
		vm.meter.charge(t.carrierBytes())
	}
	co.transfer, co.status, vm.cur = args, coRunning, t
	th.setStatus(coNormal)
	co.carrier.next()
	th.setStatus(coRunning)
	vm.cur = th

	room, err := cap(c.rets), co.err
	c.rets, co.transfer = appendValues(c.rets, co.transfer), nil
	if co.status == coDead {
		t.finish()
	}
	if err != nil {
		th.caught(err)
	}
	vm.meter.charge(int64(cap(c.rets)-room) * valueBytes) // last, because it can throw
	return err
}

// finish releases everything that a dead coroutine holds.
func (t *Thread) finish() {
	t.detach()
	*t.co = coroutine{status: coDead}
	*t = Thread{kind: t.kind, id: t.id, vm: t.vm, co: t.co}
}

// CloseCoroutines ends what scripts have begun and not ended.
func (vm *VM) CloseCoroutines() {
	for cur := vm.cur; len(vm.open) > 0; vm.cur = cur {
		t := vm.open[len(vm.open)-1]
		vm.cur, t.co.closing = t, true
		t.co.carrier.next()
		t.finish()
	}
}

func (c *Call) coroutine() *Thread {
	t := c.Arg(1).thread()
	if t == nil {
		c.ArgError(1, "coroutine expected")
	}
	return t
}

func coResume(c *Call) {
	t := c.coroutine()
	c.Push1(True)
	if err := c.resume(t, c.Args[1:]); err != nil {
		c.rets = append(c.rets[:0], False, err.Value)
	}
}

// errClosed unwinds a suspended coroutine. Immutable.
var errClosed = &Error{Value: strValue(constStr("coroutine closed")), Fatal: true}

func coYield(c *Call) {
	co := c.th.co
	if co == nil || c.th.goDepth > 1 {
		c.Throw(String("attempt to yield across metamethod/C-call boundary"))
	}
	co.transfer, co.status = c.Args, coSuspended
	co.carrier.yield(struct{}{})
	if co.closing {
		panic(errClosed)
	}
	c.Push(co.transfer...)
}

func coCurrent(c *Call) {
	if c.th.co == nil {
		c.Push1(Nil)
		return
	}
	c.Push1(Value{p: threadPointer(c.th)})
}

func coGetStatus(c *Call) { c.Push1(strValue(coStatusNames[c.coroutine().status()])) }

func coWrap(c *Call) {
	t := c.create(c.Func(1)).thread()
	c.Push1(c.th.vm.newClosure(func(c *Call) {
		if err := c.resume(t, c.Args); err != nil {
			v := err.Value
			if s, ok := v.ToString(); ok {
				v = String(c.th.where(1) + s)
			}
			c.th.throw(v)
		}
	}, Value{p: threadPointer(t)}))
}
