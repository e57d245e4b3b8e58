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
		{"a busy loop spreads whatever its CPU time", 1, sample(0.5, full), 1, Plan{Active: 2, Share: 0.5, To: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var p Planner
			for p.active() < tc.active {
				p.before = append(p.before, usage{busy: float64(p.active()), cpu: float64(p.active())})
			}
			var got Plan
			for range tc.steps {
				got = p.Step(tc.sample)
			}
			require.Equal(t, tc.want, got)
		})
	}
}

func TestScatteringAfterLongCommands(t *testing.T) {
	const long = 30 * time.Millisecond
	for _, tc := range []struct {
		name     string
		commands []time.Duration
		apart    time.Duration
		want     time.Duration
	}{
		{"one may have waited for a CPU", []time.Duration{long}, 0, scatterBriefly},
		{"a very long one", []time.Duration{certainlyLong}, 0, scatterFor},
		{"a repetition", []time.Duration{long, long}, 4 * time.Minute, scatterFor},
		{"two unrelated ones", []time.Duration{long, long}, 6 * time.Minute, scatterBriefly},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var p Planner
			quiet := sample(0.1, Load{Busy: 0.1, Clients: 5})
			scattered := Plan{Active: len(quiet.Loops), Scatter: true}
			for _, took := range tc.commands {
				for range tc.apart / interval {
					p.Step(quiet)
				}
				s := quiet
				s.LongCommand = took
				require.Equal(t, scattered, p.Step(s))
			}
			for range tc.want/interval - 1 {
				require.Equal(t, scattered, p.Step(quiet))
			}
			for range time.Second / interval {
				p.Step(quiet)
			}
			require.Equal(t, Plan{Active: 1}, p.Step(quiet))
		})
	}
}

// machine runs eight loops.
type machine struct {
	cpus    float64 // that the loops can get
	counted float64 // the part of their CPU time that the kernel reports
	demand  float64 // the CPUs that the clients would use
}

// run returns the mean number of active loops.
func (m machine) run(p *Planner, d time.Duration) (mean float64) {
	for range d / interval {
		active := float64(p.active())
		s := Sample{Elapsed: interval, CPU: min(active, m.cpus, m.demand) * m.counted, Loops: make([]Load, 8)}
		for i := range p.active() {
			s.Loops[i] = Load{Busy: min(m.demand/min(active, m.cpus), 1), Clients: 10}
		}
		mean += float64(p.Step(s).Active) / float64(d/interval)
	}
	return mean
}

func TestLoopsFollowTheCPUsWhateverTheAccounting(t *testing.T) {
	for _, counted := range []float64{1, 0.65, 0.3} {
		for _, tc := range []struct{ cpus, demand, want float64 }{
			{8, 100, 8}, {8, 0.9, 2}, {8, 1.2, 2}, {8, 2, 3}, {4, 100, 4}, {1.5, 100, 2}, {1, 100, 1}, {0.5, 100, 1},
		} {
			m := machine{cpus: tc.cpus, counted: counted, demand: tc.demand}
			var p Planner
			m.run(&p, time.Second)
			require.InDelta(t, tc.want, m.run(&p, time.Minute), 0.11, "%+v", m)
		}
	}
}

func TestAWrongGuessCorrectsItself(t *testing.T) {
	machines := []machine{{8, 1, 100}, {8, 0.65, 100}, {8, 0.3, 100}, {3, 1, 100}, {3, 0.65, 100}, {1, 1, 100}, {1, 0.3, 100}}
	for _, earlier := range machines {
		for _, later := range machines {
			if later.counted > earlier.counted && later.cpus < earlier.cpus {
				continue // the CPU time may stay the same, and surplus loops lose no capacity
			}
			var p Planner
			earlier.run(&p, time.Minute)
			later.run(&p, 5*time.Second)
			require.InDelta(t, later.cpus, later.run(&p, time.Minute), 0.11, "%+v after %+v", later, earlier)
		}
	}
}

func TestABusyNodeKeepsItsLoopsAfterScattering(t *testing.T) {
	var p Planner
	p.Step(Sample{Elapsed: interval, Loops: make([]Load, 8), LongCommand: time.Second})
	m := machine{cpus: 8, counted: 0.65, demand: 100}
	m.run(&p, scatterFor-interval)
	require.InDelta(t, 8, m.run(&p, 2*time.Second), 0.11)
}
