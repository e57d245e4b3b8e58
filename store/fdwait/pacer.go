package fdwait

import (
	"runtime"
	"time"
	_ "unsafe" // for go:linkname
)

const (
	// ThreadWait bounds one wait that keeps the thread. A timeout that ends before the next scheduler tick makes the kernel reprogram
	// the hardware timer for every wait, which is expensive in a virtual machine.
	ThreadWait = 10 * time.Millisecond
	// keepBelow is the average wait below which keeping the thread is cheaper than parking. A parked process also stops the runtime's
	// monitor thread, which the next file write wakes for several more context switches.
	keepBelow = ThreadWait / 2
	// sliceRenewal is well below the 10 ms after which the runtime preempts a goroutine.
	sliceRenewal = 3 * time.Millisecond
)

// Pacer decides how a goroutine waits. While its waits are short on average, it waits in a raw system call, and keeps its thread and its
// processor of Go's scheduler. Otherwise it parks. The goroutine that waits owns the Pacer.
type Pacer struct {
	// Allowed permits waits that keep the thread. GOMAXPROCS must have a processor to spare for them.
	Allowed bool

	average    time.Duration // exponential moving average of the waits
	sliceBegan time.Time
}

// KeepsThread reports whether the next wait keeps the thread.
func (p *Pacer) KeepsThread() bool { return p.Allowed && p.average < keepBelow }

// Average returns the length of recent waits.
func (p *Pacer) Average() time.Duration { return p.average }

// Wait calls either raw, which must return within ThreadWait, or park. It returns how long that took.
func (p *Pacer) Wait(raw, park func()) time.Duration {
	keeps, began := p.KeepsThread(), time.Now()
	if keeps {
		p.renewSlice(began)
		raw()
	} else {
		park()
	}
	waited := time.Since(began)
	p.average += (min(waited, ThreadWait) - p.average) / 8
	if !keeps && p.KeepsThread() {
		ReplacePoller()
	}
	return waited
}

// ReplacePoller makes sure that a thread waits in Go's poller, and so serves timers and the sockets of other goroutines. A goroutine that
// has parked may resume on the thread that was waiting there, and the runtime does not replace that thread.
func ReplacePoller() { runtime.Gosched() }

// renewSlice starts a new scheduler time slice. The runtime counts a raw wait as running time, so it would otherwise preempt
// a mostly idle goroutine 50 times a second, each time with a signal and a change of threads.
func (p *Pacer) renewSlice(now time.Time) {
	if now.Sub(p.sliceBegan) >= sliceRenewal {
		p.sliceBegan = now
		goyield()
	}
}

// goyield is runtime.Gosched without waking another thread. The runtime keeps it available; see go.dev/issue/67401.
//
//go:linkname goyield runtime.goyield
func goyield()
