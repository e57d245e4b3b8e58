package vm

import (
	"iter"
	"runtime"
)

// idleCarriers is how many carriers a VM keeps for later coroutines.
const idleCarriers = 16

// carrier is a goroutine that runs one coroutine after another, and only while the resumer waits. Reusing it saves starting a
// goroutine, growing its stack and allocating frames. An idle carrier must not refer to its VM, which could then never be freed.
type carrier struct {
	next  func() (struct{}, bool) // switches to the goroutine
	yield func(struct{}) bool     // switches back
	stop  func()

	thread *Thread // nil while idle

	// The memory of the last thread, while idle.
	stack  []Value
	frames []*frame
}

func newCarrier() *carrier {
	c := &carrier{stack: make([]Value, firstStack)}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		for more := true; more; more = yield(struct{}{}) {
			c.thread.runCoroutine()
		}
	})
	return c
}

// carrierBytes is what the meter counts for a thread's stack and frames.
func (t *Thread) carrierBytes() int64 {
	return firstStack*valueBytes + int64(t.stackUnits)*stackUnitBytes
}

// attach gives a coroutine its carrier.
func (t *Thread) attach() {
	vm := t.vm
	var c *carrier
	select {
	case c = <-vm.carriers:
	default:
		c = newCarrier()
	}
	t.stack, t.frames, t.stackUnits = c.stack, c.frames, len(c.frames)
	c.thread, c.stack, c.frames = t, nil, nil
	for _, f := range t.frames {
		f.th, f.call.th = t, t
	}
	t.co.carrier, t.co.index = c, len(vm.open)
	vm.open = append(vm.open, t)
}

// detach takes the carrier from a coroutine that has ended, and keeps it unless its stack has grown.
func (t *Thread) detach() {
	vm, c := t.vm, t.co.carrier
	last := len(vm.open) - 1
	vm.open[last].co.index = t.co.index
	vm.open[t.co.index], vm.open[last] = vm.open[last], nil
	vm.open = vm.open[:last]

	if vm.carriers == nil {
		vm.carriers = make(chan *carrier, idleCarriers)
		runtime.AddCleanup(vm, stopCarriers, vm.carriers)
	}
	if len(vm.carriers) == idleCarriers || t.stackUnits > keptStackUnits || len(t.stack) > firstStack {
		c.stop()
		return
	}
	vm.meter.made = max(0, vm.meter.made-t.carrierBytes()) // it does not become garbage
	clear(t.stack)
	for _, f := range t.frames {
		f.forget()
		f.th, f.call.th = nil, nil
	}
	c.thread, c.stack, c.frames = nil, t.stack, t.frames
	vm.carriers <- c
}

func stopCarriers(idle chan *carrier) {
	for len(idle) > 0 {
		(<-idle).stop()
	}
}
