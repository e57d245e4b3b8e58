package housekeep

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const stepNs = 100e3

type fakeClock struct{ ns int64 }

func (c *fakeClock) now() int64 { return c.ns }

// task returns a task of four parts that are always due, with a budget of ten steps, and the steps of each part.
func (c *fakeClock) task(result func(part, steps int) Result) (*Task, []int) {
	steps := make([]int, 4)
	return &Task{
		Parts:    []int{0, 1, 2, 3},
		BudgetNs: func() int64 { return 10 * stepNs },
		Due:      func(int) bool { return true },
		Step: func(part int) Result {
			steps[part]++
			r := result(part, steps[part])
			if r != Locked {
				c.ns += stepNs
			}
			return r
		},
	}, steps
}

func TestStepsPerPart(t *testing.T) {
	when := func(condition bool, then, otherwise Result) Result {
		if condition {
			return then
		}
		return otherwise
	}
	for name, test := range map[string]struct {
		ticks  int
		result func(part, steps int) Result
		want   []int
	}{
		"one visit per tick":          {2, func(_, _ int) Result { return Done }, []int{2, 2, 2, 2}},
		"the cursor survives a tick":  {6, func(_, n int) Result { return when(n%15 == 0, Done, More) }, []int{15, 15, 15, 15}},
		"a backlog raises one budget": {2, func(_, n int) Result { return when(n == 1, Behind, More) }, []int{catchUpNs/stepNs + 10, 0, 0, 0}},
		"a locked part is retried":    {1, func(_, n int) Result { return when(n < 4, Locked, Done) }, []int{4, 4, 4, 4}},
		"and then skipped":            {1, func(p, _ int) Result { return when(p < 2, Locked, Done) }, []int{lockRetries + 1, 1, 1, 1}},
	} {
		var clock fakeClock
		task, steps := clock.task(test.result)
		s := New(clock.now, task)
		for range test.ticks {
			for s.Tick(); s.Pending(); {
				s.Run(0)
			}
		}
		require.Equal(t, test.want, steps, name)
	}
}

func TestOnlyDuePartsRun(t *testing.T) {
	var clock fakeClock
	task, steps := clock.task(func(_, _ int) Result { return Done })
	due := -1
	task.Due = func(part int) bool { return part == due }
	s := New(clock.now, task)
	s.Tick()
	require.False(t, s.Pending())
	due = 2
	task.Wake()
	s.Run(0)
	require.Equal(t, []int{0, 0, 1, 0}, steps)
}

func TestTasksAlternateInSlicesThatFollowTheRound(t *testing.T) {
	for roundNs, want := range map[int64]int{0: 2, 1e6: 10, 5e6: 20, 30e6: 100} {
		var clock fakeClock
		first, firstSteps := clock.task(func(_, _ int) Result { return Behind })
		second, secondSteps := clock.task(func(_, _ int) Result { return Behind })
		s := New(clock.now, first, second)
		s.Tick()
		s.Run(roundNs)
		s.Run(roundNs)
		require.Equal(t, []int{want, want}, []int{firstSteps[0], secondSteps[0]})
	}
}
