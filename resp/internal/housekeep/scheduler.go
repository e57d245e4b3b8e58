// Package housekeep schedules the background work of one event loop in slices between its rounds. It owns the time budgets and
// the order of the work, and knows nothing about keys or connections.
package housekeep

// A slice takes as long as the round before it, within these limits, so housekeeping gets its share of a busy loop and adds
// little latency to a quiet one.
const (
	minSliceNs     = 200e3
	maxSliceNs     = 2e6
	longRoundShare = 3 // a slice may exceed maxSliceNs up to this fraction of the round

	// catchUpNs is the least budget of a task in a tick in which it has reported Behind.
	catchUpNs = 50e6
	// lockRetries is the number of consecutive slices that may find a task's parts locked before it skips them for the tick.
	lockRetries = 8
)

// Result is the outcome of a step.
type Result uint8

// The results.
const (
	Done   Result = iota // the part needs nothing more in this tick
	More                 // the part needs another step
	Behind               // like More, and the backlog justifies a larger budget
	Locked               // the step could not run now
)

// Task is one kind of work, divided into parts such as stripes. A cursor visits the parts in turn and keeps its place across
// ticks, so every part is reached however small the budget is.
type Task struct {
	Parts []int
	// BudgetNs returns the time that the task may take per tick.
	BudgetNs func() int64
	// Due reports whether a part has work. It must be cheap and take no lock.
	Due func(part int) bool
	// Step does a short piece of a part's work. It must eventually return Done even while new work arrives.
	Step func(part int) Result
	// Ran, if set, receives the duration of each slice, and whether it used up the budget.
	Ran func(ns int64, exhausted bool)

	// Owned by the loop.
	cursor            int // index in Parts
	left              int // parts to visit in this tick
	retries           int // consecutive Locked results
	spentNs, budgetNs int64
}

// Wake has the task visit its parts again without waiting for a tick.
func (t *Task) Wake() { t.left, t.budgetNs = len(t.Parts), t.BudgetNs() }

func (t *Task) advance() { t.cursor, t.left = (t.cursor+1)%len(t.Parts), t.left-1 }

// seek moves the cursor to a part that is due, and reports whether the task can run.
func (t *Task) seek() bool {
	for t.left > 0 && !t.Due(t.Parts[t.cursor]) {
		t.advance()
	}
	return t.left > 0
}

// step runs one step and reports whether the slice may continue.
func (t *Task) step() bool {
	switch t.Step(t.Parts[t.cursor]) {
	case Locked:
		t.retries++
		if t.retries <= lockRetries {
			return false
		}
		t.advance()
		return true
	case Done:
		t.advance()
	case Behind:
		t.budgetNs = max(t.budgetNs, catchUpNs)
	case More:
	}
	t.retries = 0
	return true
}

// Scheduler divides a loop's time among tasks. Owned by the loop.
type Scheduler struct {
	clock func() int64
	tasks []*Task
	next  int // the task that starts the next slice
}

// New returns a scheduler. clock returns nanoseconds.
func New(clock func() int64, tasks ...*Task) *Scheduler {
	return &Scheduler{clock: clock, tasks: tasks}
}

// Tick renews the budgets and looks for due parts.
func (s *Scheduler) Tick() {
	for _, t := range s.tasks {
		t.spentNs, t.retries = 0, 0
		t.Wake()
		t.seek()
	}
}

// Pending reports whether Run has work before the next tick.
func (s *Scheduler) Pending() bool {
	for _, t := range s.tasks {
		if t.left > 0 {
			return true
		}
	}
	return false
}

// Run works for one slice after a round that took roundNs.
func (s *Scheduler) Run(roundNs int64) {
	sliceNs := max(minSliceNs, min(roundNs, maxSliceNs), roundNs/longRoundShare)
	for i := 0; i < len(s.tasks) && sliceNs > 0; i++ {
		t := s.tasks[s.next]
		s.next = (s.next + 1) % len(s.tasks)
		if t.seek() {
			sliceNs -= s.run(t, sliceNs)
		}
	}
}

func (s *Scheduler) run(t *Task, sliceNs int64) (tookNs int64) {
	for start, more := s.clock(), true; more; {
		more = t.step() && t.seek()
		tookNs = s.clock() - start
		more = more && tookNs < sliceNs && t.spentNs+tookNs < t.budgetNs
	}
	t.spentNs += tookNs
	exhausted := t.left > 0 && t.spentNs >= t.budgetNs
	if exhausted {
		t.left = 0
	}
	if t.Ran != nil {
		t.Ran(tookNs, exhausted)
	}
	return tookNs
}
