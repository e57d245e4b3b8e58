package main

import (
	"runtime"
	"slices"
	"strconv"
	"time"
)

// loopCounts returns the powers of two below cpus, and cpus.
func loopCounts(cpus int) (counts []int) {
	for n := 1; n < cpus; n *= 2 {
		counts = append(counts, n)
	}
	return append(counts, cpus)
}

// loops compares standalone servers with each number of event loops or I/O threads, and with their defaults.
func (b *bench) loops() string {
	workloads := []workload{b.common("GET", 16), b.common("SET", 16), b.common("Lua token bucket", 16), b.common("GET", 1), b.common("SET", 1)}
	fewCPUs := runtime.NumCPU() < 4
	brief := fewCPUs && b.manual != "" // more rows would mostly show contention with the load generator
	if brief {
		workloads = workloads[:1]
	}
	workloads = slices.DeleteFunc(workloads, func(w workload) bool { return !b.selects(w) })
	rates, costs := make([][]result, len(workloads)), make([][]result, len(workloads))
	row := func(name string, programs []program) {
		subjects := b.startEach(programs)
		preload(b.common("SET", 64), subjects...)
		for i, w := range workloads {
			w.name += ", " + name
			f := measureParallel(w, subjects, b.rounds, b.turn)
			rates[i], costs[i] = append(rates[i], f.rate), append(costs[i], f.cpu)
		}
		b.stopAll()
	}
	for _, n := range loopCounts(min(runtime.NumCPU(), maxThreads)) {
		programs := []program{b.programs[0].with("--event-loops", strconv.Itoa(n))}
		for _, p := range b.programs[1:] {
			programs = append(programs, p.with("--io-threads", strconv.Itoa(n)))
		}
		row(strconv.Itoa(n), programs)
	}
	if !fewCPUs { // otherwise the default is the row for one loop
		row("default", b.programs)
	}
	if brief { // the suite standalone has the CPU time of one loop
		costs = nil
	}
	return method(b.rounds) + table("Requests per second, by loops or I/O threads", slices.Concat(rates...)...) +
		table("Server CPU per request, µs", slices.Concat(costs...)...)
}

// maxThreads is the limit of event-loops, and of the peers' io-threads.
const maxThreads = 128

// measureParallel is measure with a load generator for every two CPUs, because one cannot saturate many loops.
func measureParallel(w workload, subjects []subject, rounds int, turn time.Duration) figures {
	f := figures{cpu: result{name: w.name}, rate: result{name: w.name, isRate: true}}
	rampUp := time.Duration(runtime.NumCPU()) * 100 * time.Millisecond // a server activates up to ten threads a second
	loads := make([][]*load, len(subjects))
	for i := range subjects {
		for range max(runtime.NumCPU()/2, 1) {
			loads[i] = append(loads[i], open(w, subjects[i:i+1], turn/10)...)
		}
	}
	for range rounds {
		for i, s := range subjects {
			runTogether(loads[i], rampUp)
			before, began := cpu(s.servers...), time.Now()
			units := runTogether(loads[i], turn)
			f.rate.add(s.column, float64(units)/time.Since(began).Seconds())
			f.cpu.add(s.column, microsPer(cpu(s.servers...)-before, units))
		}
	}
	for _, l := range slices.Concat(loads...) {
		l.close()
	}
	return f
}

// runTogether runs the loads at the same time, and returns their units.
func runTogether(loads []*load, d time.Duration) (units int) {
	done := make(chan int)
	for _, l := range loads {
		go func() { done <- must(l.run(lasting(d))).units }()
	}
	for range loads {
		units += <-done
	}
	return units
}
