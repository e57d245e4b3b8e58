package memlimit

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Interval is how often Pacer.Step should be called.
const Interval = 100 * time.Millisecond

const (
	minHeadroom   = 10 << 20 // garbage that is allowed unless the budget is small
	leastHeadroom = 4 << 20  // garbage that is always allowed
	quietSteps    = 10       // the process is quiet after this many steps in a row
	quietBytes    = 64 << 10 // that each allocated less than this
	marginShare   = 50       // of the budget, for what the arena adds between two steps
	restFactor    = 2        // after a forced collection the pacer rests this many times as long as it took
)

// Usage is what the node knows about its memory, in bytes.
type Usage struct {
	Budget   int64 // maxmemory, else the cgroup's limit, else Unlimited
	Dataset  int64 // keys and values
	Overhead int64 // the rest of the Go heap that counts towards maxmemory
	Headers  int64 // of collections, on the Go heap; Dataset reserves half as much again for garbage
	Arena    int64 // arena pages in use
	Dirty    int64 // free arena pages that are still resident
}

// headroom is the garbage that the bound has room for.
func (u Usage) headroom() int64 {
	budget := max(u.Budget, u.Dataset)
	return max(leastHeadroom, min(minHeadroom, budget/16), budget/25)
}

// tight reports whether a dataset with many headers is close to the bound, given the memory that the Go runtime holds. That
// happens while such keys are replaced by other data: holes in the Go heap then take up the reserve for garbage.
func (u Usage) tight(runtimeBytes int64) bool {
	budget := max(u.Budget, u.Dataset)
	return u.Headers > budget/16 && runtimeBytes+u.Arena-budget > budget/12+minHeadroom
}

// Peaks are the highest Usage.Headers and Usage.Overhead since the Go heap last returned its free memory.
type Peaks struct{ headers, overhead int64 }

// Overrun reports whether data has taken the place of memory that no longer counts but that the Go heap still holds, beyond what
// the bound has room for.
func (p Peaks) Overrun(u Usage) bool {
	// Deleted headers give up their reserve too, and part of the reserve was never used.
	held := max(0, (p.headers-u.Headers)*3/2-p.headers/4) + max(0, p.overhead-u.Overhead)
	return min(held, u.Dataset+u.Overhead+held-u.Budget) > u.headroom()
}

// Pacer limits the garbage on the Go heap to a share of the budget, and returns the heap's free memory to the system after
// deletes. It changes process-wide settings, so a process has at most one. It is owned by one goroutine.
//
// GOGC sets the pace. The runtime's memory limit takes over only near the bound, because a heap that outgrows that limit makes the
// collector run continuously.
type Pacer struct {
	percent   int
	limit     int64
	restUntil time.Time

	allocated int64 // the runtime's cumulative count at the last step
	quiet     int   // steps in a row with little allocation
	garbage   int64 // allocated since the last forced collection
	heapData  int64 // the highest Dataset-Arena since then
	headers   int64 // the highest Headers since then
	overhead  int64 // the highest Overhead since then
}

// Step adjusts the collector. It may block for a whole collection.
func (p *Pacer) Step(u Usage) {
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples[:])
	live, allocated := int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())
	resident := int64(samples[2].Value.Uint64() - samples[3].Value.Uint64())
	tight, needed := u.tight(resident), live+resident-int64(samples[4].Value.Uint64()+samples[5].Value.Uint64())
	// SetGCPercent stops the world, so small changes are skipped.
	if want := gcPercent(u, live, tight); max(want-p.percent, p.percent-want) > want/8 && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(want)
		p.percent = want
	}
	if want := u.runtimeLimit(needed); max(want-p.limit, p.limit-want) > want/32 && os.Getenv("GOGC")+os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(want)
		p.limit = want
	}
	due := p.observe(u, live, allocated) || tight && p.garbage > minHeadroom
	if start := time.Now(); due && start.After(p.restUntil) || p.Peaks().Overrun(u) {
		if p.quiet >= quietSteps {
			runtime.GC() // a sync.Pool keeps its content through one collection
		}
		debug.FreeOSMemory()
		p.garbage, p.heapData, p.headers, p.overhead = 0, u.Dataset-u.Arena, u.Headers, u.Overhead
		p.restUntil = time.Now().Add(restFactor * time.Since(start))
	}
}

// Peaks returns the highest values since the last forced collection.
func (p *Pacer) Peaks() Peaks { return Peaks{p.headers, p.overhead} }

// gcPercent is the GOGC that lets garbage grow to 4 % of the budget plus half of the dataset's reserve. Heap beyond the
// budget, such as that of running scripts, is allowed more, so that a small budget cannot make
// the collector run continuously.
func gcPercent(u Usage, live int64, tight bool) int {
	headroom := max(u.headroom(), (live-u.Dataset-min(u.Overhead, u.Budget))/2)
	if !tight {
		headroom += u.Headers / 4
	}
	if headroom >= live {
		return 100
	}
	return int(headroom * 100 / live)
}

// runtimeLimit is the memory limit that keeps the garbage and the free spans of the Go heap within the bound. GOGC alone does not:
// large buffers leave free spans that the runtime returns slowly, and a burst allocates beyond the collector's goal. needed is what the
// runtime holds without both.
func (u Usage) runtimeLimit(needed int64) int64 {
	budget := max(u.Budget, u.Dataset)
	if budget >= Unlimited/2 {
		return Unlimited
	}
	turnover := min(u.Overhead, budget/4) / 4 // clients can replace their buffers between two steps
	room := Footprint(budget) - executableBytes - u.Arena - u.Dirty - budget/marginShare - turnover
	if needed > 2*room { // the bound does not cover this memory, so collecting more often would only cost CPU
		return Unlimited
	}
	return max(room, needed+max(u.headroom()/2, leastHeadroom, needed/4))
}

// observe records one step and reports whether a forced collection would return enough memory. The collector is driven by
// allocation, so it notices neither deleted data nor the garbage that a burst of requests leaves behind.
func (p *Pacer) observe(u Usage, live, allocated int64) bool {
	p.quiet++
	if allocated-p.allocated >= quietBytes {
		p.quiet = 0
	}
	p.garbage += allocated - p.allocated
	p.allocated = allocated
	p.heapData = max(p.heapData, u.Dataset-u.Arena)
	p.overhead = max(p.overhead, u.Overhead)
	if p.overhead-u.Overhead > u.headroom() {
		return true
	}
	p.headers = max(p.headers, u.Headers)
	if p.headers-u.Headers > max(1<<20, p.headers/8) {
		return true
	}
	deleted := p.heapData - (u.Dataset - u.Arena)
	return deleted > max(minHeadroom, u.Dataset/32) || p.quiet >= quietSteps && p.garbage+deleted > max(minHeadroom/2, live/16)
}
