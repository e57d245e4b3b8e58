// Package balance decides how many event loops are active, and which loop passes clients to which. It knows only measured loads:
// package server takes the measurements and moves the connections.
package balance

import "time"

// Loads are fractions of one CPU.
const (
	busyLoad    = 0.8 // from which a loop passes clients on
	gatherLoad  = 0.5 // the mean load that the remaining loops may have after one is deactivated
	starvedCPU  = 0.9 // the share of their earlier CPU time per unit of busy time below which the loops wait for a CPU
	usefulLoad  = 0.3 // the load whose CPU time the last loop must add
	gatherAfter = 300 * time.Millisecond
	trialFor    = time.Second     // after its activation, during which a loop is on trial
	starvedWait = 3 * time.Second // without a further loop, after one has failed its trial
)

// Clients are scattered after a long command, because the next one would delay every client of its loop. One command that is
// shorter than certainlyLong may only have waited for a CPU, so it scatters them briefly.
const (
	scatterFor     = 5 * time.Minute
	scatterBriefly = 10 * time.Second
	certainlyLong  = 100 * time.Millisecond
)

// Load is what one loop did during an interval.
type Load struct {
	Busy    float64 // the fraction of the time that it spent in rounds, including waits for a CPU
	Clients int     // the connections that sent requests
}

// Sample describes one interval.
type Sample struct {
	Elapsed time.Duration
	CPU     float64 // the CPUs that the process used
	Loops   []Load  // of all loops, in the order in which they are activated

	LongCommand time.Duration // of the longest command that has stalled a loop, or 0
}

// Plan holds for the next interval.
type Plan struct {
	Active int // the number of leading loops that keep their clients
	// Scatter divides the connections evenly among all loops, whatever their load.
	Scatter bool
	// Loop From passes this share of its clients to loop To. It is 0 if no loop does.
	Share    float64
	From, To int
}

// Planner makes a Plan from each Sample. The zero value has one active loop. It is not safe for concurrent use.
type Planner struct {
	before  []usage       // for each active loop beyond the first, the interval before its activation
	surplus time.Duration // for how long one loop fewer would have been enough

	// Remaining times.
	trial   time.Duration // of the loop that was activated last
	wait    time.Duration // until another loop may be activated
	scatter time.Duration // until clients gather again
	recent  time.Duration // in which another long command counts as a repetition
}

// usage is the busy time of all loops and the CPU time of the process.
type usage struct{ busy, cpu float64 }

// starved reports whether the loops wait longer for a CPU than in an earlier interval and get little more of it, as on an overloaded
// machine. It compares two intervals, because some kernels do not count a thread's network work as its CPU time.
func (u usage) starved(earlier usage) bool {
	cpuPerLoad := min(earlier.cpu/earlier.busy, 1)
	return u.cpu < cpuPerLoad*min(earlier.busy+usefulLoad, starvedCPU*u.busy)
}

// Step returns the plan for the interval after s.
func (p *Planner) Step(s Sample) Plan {
	for _, left := range []*time.Duration{&p.trial, &p.wait, &p.scatter, &p.recent} {
		*left = max(*left-s.Elapsed, 0)
	}
	if s.LongCommand > 0 {
		p.scatterClients(s)
	}
	if p.scatter > 0 {
		return Plan{Active: len(s.Loops), Scatter: true}
	}
	now := usage{cpu: s.CPU}
	for _, l := range s.Loops {
		now.busy += l.Busy
	}
	extra := len(p.before)
	idle := now.busy < gatherLoad*float64(extra)
	p.surplus += s.Elapsed
	if extra == 0 || !idle && !now.starved(p.before[extra-1]) {
		p.surplus = 0
	}
	if p.surplus >= gatherAfter {
		// Without a trial, the comparison may be out of date. The loop can then return at once, with a new one.
		if p.trial > 0 && !idle {
			p.wait = starvedWait
		}
		p.before, p.surplus, p.trial = p.before[:extra-1], 0, 0
		return Plan{Active: p.active()}
	}

	from, to := extremes(s.Loops[:p.active()])
	switch {
	case from < 0:
		return Plan{Active: p.active()}
	case s.Loops[to].Busy < s.Loops[from].Busy/2: // an active loop has room
	case p.trial > 0 && p.surplus > 0 || p.wait > 0 || p.active() == len(s.Loops):
		return Plan{Active: p.active()}
	default:
		to = p.active()
		p.before, p.surplus, p.trial = append(p.before, now), 0, trialFor
	}
	share := max(1-s.Loops[to].Busy/s.Loops[from].Busy, 0) / 2
	return Plan{Active: p.active(), Share: share, From: from, To: to}
}

func (p *Planner) active() int { return len(p.before) + 1 }

// scatterClients activates all loops after a long command.
func (p *Planner) scatterClients(s Sample) {
	p.scatter = scatterBriefly
	if p.recent > 0 || s.LongCommand >= certainlyLong {
		p.scatter = scatterFor
	}
	for p.recent = scatterFor; p.active() < len(s.Loops); {
		full := float64(p.active()) // not measured, so assume that those loops had a CPU each
		p.before = append(p.before, usage{busy: full, cpu: full})
	}
}

// extremes returns the busiest loop that is busy and has a client to spare, or -1, and the least busy loop.
func extremes(loops []Load) (most, least int) {
	most = -1
	for i, l := range loops {
		if l.Busy >= busyLoad && l.Clients > 1 && (most < 0 || l.Busy > loops[most].Busy) {
			most = i
		}
		if l.Busy < loops[least].Busy {
			least = i
		}
	}
	return most, least
}
