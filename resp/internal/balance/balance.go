// Package balance decides how many event loops are active, and which loop passes clients to which. It knows only measured loads:
// package server takes the measurements and moves the connections.
package balance

import "time"

// Loads are fractions of one CPU.
const (
	busyLoad    = 0.8 // from which a loop passes clients on
	gatherLoad  = 0.5 // the mean load that the remaining loops may have after one is deactivated
	starvedCPU  = 0.8 // CPU time per unit of busy time, below which the loops are mostly waiting for a CPU
	usefulCPU   = 0.3 // the CPU that the last loop must add on a starved machine
	gatherAfter = 300 * time.Millisecond
	starvedWait = 3 * time.Second // without a further loop, after one was deactivated for lack of CPU
	scatterFor  = 5 * time.Minute // after a long command, because the next one would delay every client of its loop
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

	LongCommand bool // one command has kept a loop busy for long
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
	extra   int           // active loops beyond the first
	surplus time.Duration // for how long one loop fewer would have been enough
	wait    time.Duration // until another loop may be activated
	scatter time.Duration // until clients gather again
}

// Step returns the plan for the interval after s.
func (p *Planner) Step(s Sample) Plan {
	if p.scatter = max(p.scatter-s.Elapsed, 0); s.LongCommand {
		p.scatter, p.extra = scatterFor, len(s.Loops)-1
	}
	if p.scatter > 0 {
		return Plan{Active: len(s.Loops), Scatter: true}
	}
	var busy float64
	for _, l := range s.Loops {
		busy += l.Busy
	}
	// On an overloaded or throttled machine every loop looks busy, and more loops would only add work.
	starved := s.CPU < starvedCPU*busy
	idle := busy < gatherLoad*float64(p.extra)
	p.wait = max(p.wait-s.Elapsed, 0)
	if p.surplus += s.Elapsed; p.extra == 0 || !idle && !(starved && s.CPU < float64(p.extra)+usefulCPU) {
		p.surplus = 0
	}
	if p.surplus >= gatherAfter {
		p.extra, p.surplus = p.extra-1, 0
		if !idle {
			p.wait = starvedWait
		}
		return Plan{Active: p.extra + 1}
	}

	from, to := extremes(s.Loops[:p.extra+1])
	switch {
	case from < 0:
		return Plan{Active: p.extra + 1}
	case s.Loops[to].Busy < s.Loops[from].Busy/2: // an active loop has room
	case starved || p.wait > 0 || p.extra+1 == len(s.Loops):
		return Plan{Active: p.extra + 1}
	default:
		p.extra++
		to = p.extra
	}
	share := max(1-s.Loops[to].Busy/s.Loops[from].Busy, 0) / 2
	return Plan{Active: p.extra + 1, Share: share, From: from, To: to}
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
