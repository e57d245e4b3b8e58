package main

import (
	"errors"
	"log"
	"time"
)

// figures are the rows that one workload gives.
type figures struct{ cpu, rate, p99 result }

// selects reports whether the run includes the workload.
func (b *bench) selects(w workload) bool {
	return b.only.MatchString(w.kind+": "+w.name) && !(b.train && w.heldOut())
}

// open returns a load for each subject, after a warm-up. It omits a peer that refuses the workload.
func open(w workload, subjects []subject, warmUp time.Duration) (loads []*load) {
	for i, s := range subjects {
		l, err := warmed(w, s, warmUp)
		if _, refused := errors.AsType[refusal](err); refused && i > 0 {
			continue
		} else if err != nil {
			log.Fatalf("%s: %s: %v", s.name, w.name, err)
		}
		loads = append(loads, l)
	}
	return loads
}

func warmed(w workload, s subject, warmUp time.Duration) (*load, error) {
	if w.fill != "" {
		if _, err := s.servers[0].try("EVAL", w.fillScript(), "1", "{t}"); err != nil {
			return nil, err
		}
	}
	l := newLoad(w, s)
	_, err := l.run(func(s sample) bool { return s.elapsed >= warmUp && s.units >= w.warm })
	if err != nil {
		l.close()
	}
	return l, err
}

// measure lets the loads take turns in rotating order, and closes them.
func measure(loads []*load, rounds int, turn time.Duration) figures {
	w := loads[0].workload
	f := figures{
		cpu:  result{kind: w.kind, name: w.name, heldOut: w.heldOut()},
		rate: result{name: w.name, isRate: true},
		p99:  result{name: w.name},
	}
	for round := range rounds {
		// A subject is charged for the whole round, so that its background work, such as an fsync, counts too.
		before, samples := make([]time.Duration, len(loads)), make([]sample, len(loads))
		for i, l := range loads {
			before[i] = cpu(l.subject.servers...)
		}
		for k := range loads {
			i := (k + round) % len(loads)
			var err error
			if samples[i], err = loads[i].run(lasting(turn)); err != nil {
				log.Fatalf("%s: %s: %v", loads[i].subject.name, w.name, err)
			}
		}
		for i, l := range loads {
			s := samples[i]
			f.cpu.add(l.subject.column, microsPer(cpu(l.subject.servers...)-before[i], s.units))
			f.rate.add(l.subject.column, float64(s.units)/s.elapsed.Seconds())
		}
		for i, l := range loads {
			f.p99.add(l.subject.column, percentile(samples[i].millis, 99))
		}
	}
	for _, l := range loads {
		l.close()
	}
	log.Println(w.kind, f.cpu.row(namesOf(f.cpu)))
	return f
}

func microsPer(d time.Duration, units int) float64 { return d.Seconds() * 1e6 / float64(units) }

// preload writes each key of a workload once, and returns the CPU time per unit.
func preload(w workload, subjects ...subject) result {
	r := result{name: w.name + ", new keys"}
	for _, s := range subjects {
		l, before := newLoad(w, s), cpu(s.servers...)
		units := l.preload()
		r.add(s.column, microsPer(cpu(s.servers...)-before, units))
		l.close()
	}
	return r
}
