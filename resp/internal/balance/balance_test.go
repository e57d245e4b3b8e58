package balance

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const interval = 100 * time.Millisecond

// sample returns an interval of four loops, of which the first have these loads.
func sample(cpu float64, loads ...Load) Sample {
	return Sample{Elapsed: interval, CPU: cpu, Loops: append(loads, make([]Load, 4-len(loads))...)}
}

func TestStep(t *testing.T) {
	full, light := Load{1, 10}, Load{0.1, 10}
	for _, tc := range []struct {
		name   string
		active int
		sample Sample
		steps  int
		want   Plan
	}{
		{"an idle server has one loop", 1, sample(0), 10, Plan{Active: 1}},
		{"a moderate load stays on one loop", 1, sample(0.7, Load{0.7, 50}), 10, Plan{Active: 1}},
		{"a busy loop passes on half of its clients", 1, sample(1, full), 1, Plan{Active: 2, Share: 0.5, To: 1}},
		{"a single client cannot be divided", 1, sample(1, Load{1, 1}), 10, Plan{Active: 1}},
		{"an active loop with room comes first", 2, sample(1.25, Load{0.25, 5}, full), 1, Plan{Active: 2, Share: 0.375, From: 1}},
		{"two busy clients are separated beside a busier one", 2, sample(2, Load{1, 1}, Load{0.9, 2}), 1, Plan{Active: 3, Share: 0.5, From: 1, To: 2}},
		{"the maximum holds", 4, sample(4, full, full, full, full), 10, Plan{Active: 4}},
		{"a short lull changes nothing", 2, sample(0.2, light, light), 2, Plan{Active: 2}},
		{"a light load gathers", 2, sample(0.2, light, light), 3, Plan{Active: 1}},
		{"one loop is deactivated at a time", 4, sample(0), 6, Plan{Active: 2}},
		{"a load that would make one loop busy keeps two", 2, sample(0.8, Load{0.4, 5}, Load{0.4, 5}), 10, Plan{Active: 2}},
		{"a throttled loop gets no company", 1, sample(0.5, full), 10, Plan{Active: 1}},
		{"loops that share one CPU gather", 2, sample(1, full, full), 3, Plan{Active: 1}},
		{"loops that get most of two CPUs stay", 2, sample(1.5, full, full), 10, Plan{Active: 2}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := Planner{extra: tc.active - 1}
			var got Plan
			for range tc.steps {
				got = p.Step(tc.sample)
			}
			require.Equal(t, tc.want, got)
		})
	}
}

// With one CPU, one loop looks saturated and two look starved.
func TestClientsStayApartAfterALongCommand(t *testing.T) {
	var p Planner
	quiet := sample(0.1, Load{Busy: 0.1, Clients: 5})
	long := quiet
	long.LongCommand = true
	scattered := Plan{Active: len(quiet.Loops), Scatter: true}
	require.Equal(t, scattered, p.Step(long))
	for range scatterFor/quiet.Elapsed - 1 {
		require.Equal(t, scattered, p.Step(quiet))
	}
	for range 10 * time.Second / quiet.Elapsed {
		p.Step(quiet)
	}
	require.Equal(t, Plan{Active: 1}, p.Step(quiet))
}

func TestAStarvedMachineRarelyTriesAnotherLoop(t *testing.T) {
	var p Planner
	const steps = 1000
	plan, spread := Plan{Active: 1}, 0
	for range steps {
		if plan.Active == 1 {
			plan = p.Step(sample(1, Load{1, 10}))
		} else {
			plan, spread = p.Step(sample(1, Load{1, 5}, Load{1, 5})), spread+1
		}
		require.LessOrEqual(t, plan.Active, 2)
	}
	require.Positive(t, spread)
	require.LessOrEqual(t, spread, steps/10)
}
