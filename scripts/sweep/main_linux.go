// Command sweep measures the CPU that servers need for every data command, at a small and a large size, and for some everyday
// workloads. scripts/bench.sh starts the servers and runs it; docs/reference/performance.md has the method.
//
//	sweep [flags] NAME=SOCKET...
//
// The first server is compared with the best of the others. Each must own all slots, and its data is deleted.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

var (
	only   = flag.String("only", "", "run the workloads whose `KIND: NAME` matches this regular expression")
	rounds = flag.Int("rounds", 5, "turns per server and workload")
	turn   = flag.Duration("turn", 40*time.Millisecond, "length of a turn")
	plot   = flag.String("plot", "", "write an SVG plot to this `file`")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
		os.Exit(1)
	}
}

func run() error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	if flag.NArg() == 0 || *rounds < 1 {
		return errors.New("usage: sweep [flags] NAME=SOCKET [NAME=SOCKET ...]")
	}
	var servers []*server
	for _, arg := range flag.Args() {
		name, socket, _ := strings.Cut(arg, "=")
		s, err := connect(name, socket)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		servers = append(servers, s)
	}
	var results []result
	for _, w := range workloads() {
		if !selected.MatchString(w.kind + ": " + w.name) {
			continue
		}
		r, err := measure(w, servers)
		if err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
		fmt.Fprintln(os.Stderr, r.line())
		if len(r.costs) > 1 {
			results = append(results, r)
		}
	}
	if len(results) == 0 {
		return nil
	}
	fmt.Print(table(results))
	if *plot == "" {
		return nil
	}
	return os.WriteFile(*plot, []byte(svg(results)), 0o600)
}

// measure lets the servers take turns. It leaves out a peer that refuses the workload.
func measure(w workload, servers []*server) (result, error) {
	r := result{kind: w.kind, name: w.name}
	var loads []*load
	defer func() {
		for _, l := range loads {
			l.close()
		}
	}()
	for i, s := range servers {
		l, err := s.prepare(w)
		if refused := refusal(""); i > 0 && errors.As(err, &refused) {
			continue
		} else if err != nil {
			return r, fmt.Errorf("%s: %w", s.name, err)
		}
		loads, r.costs = append(loads, l), append(r.costs, costs{server: s.name})
	}
	for round := range *rounds {
		// A server is charged for the whole round, so that its background work counts too.
		before, units := make([]time.Duration, len(loads)), make([]int, len(loads))
		for i, l := range loads {
			before[i] = l.server.cpu()
		}
		for k := range loads {
			i := (k + round) % len(loads)
			var err error
			if units[i], err = loads[i].run(*turn * time.Duration(max(w.turns, 1))); err != nil {
				return r, fmt.Errorf("%s: %w", loads[i].server.name, err)
			}
		}
		for i, l := range loads {
			r.costs[i].micros = append(r.costs[i].micros, (l.server.cpu()-before[i]).Seconds()*1e6/float64(units[i]))
		}
	}
	return r, nil
}
