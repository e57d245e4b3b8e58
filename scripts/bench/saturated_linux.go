package main

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The suites in this file measure servers under full load.

// broad measures every data command at a small and a large size, and the everyday workloads.
func (b *bench) broad() string {
	const turn = 40 * time.Millisecond
	rounds, subjects := (b.rounds+2)/2, b.startEach(b.programs, productionFlags...)
	var results []result
	for _, w := range workloads() {
		if !b.selects(w) {
			continue
		}
		for _, s := range subjects {
			s.servers[0].do("FLUSHALL", "SYNC")
			s.servers[0].do("CONFIG", "SET", "maxmemory", cmp.Or(w.config["maxmemory"], "4gb"),
				"maxmemory-policy", cmp.Or(w.config["maxmemory-policy"], "allkeys-lru"))
		}
		if r := measure(open(w, subjects, turn/4), rounds, turn*time.Duration(max(w.turns, 1))).cpu; len(r.series) > 1 {
			results = append(results, r)
		}
	}
	text := method(rounds) + summary(results)
	if b.manual != "" {
		const plot = "performance-broad.svg"
		check(os.WriteFile(filepath.Join(filepath.Dir(b.manual), plot), []byte(svg(results)), 0o600))
		text += "\n![Ratio of Sextant to the better peer for each workload](" + plot + ")\n"
	}
	return text
}

const deepPipeline = 256

// common returns a workload of 50 clients on b.keys keys of 16 bytes, with values of 64 bytes.
func (b *bench) common(name string, pipeline int) workload {
	w := workload{kind: "Common", name: name, keys: b.keys, valueBytes: 64, clients: 50, pipeline: pipeline}
	w.unit = map[string]string{
		"GET": "GET key:$r", "SET": "SET key:$r $v", "SET EX": "SET ttl:$r $v EX 9999", "HSET": "HSET map:$r field $v",
		"MSET": "MSET" + strings.Repeat(" {m}:$r $v", 10), "MGET": "MGET" + strings.Repeat(" {m}:$r", 10),
		"MGET of 10 random keys": "MGET" + strings.Repeat(" key:$r", 10),
		"Lua token bucket":       "EVALSHA $bucket 1 bucket:$k 10 100 1700000000", "Lua table loop": "EVALSHA $loop 1 key:$r",
	}[name]
	if name == "Lua token bucket" {
		w.keys = 10_000
	}
	switch pipeline {
	case 1:
		w.name += ", no pipeline"
	case deepPipeline:
		w.name += fmt.Sprint(", pipelines of ", pipeline)
	}
	return w
}

// tables collects the figures of several workloads.
type tables struct{ cpu, rate, p99 []result }

func (b *bench) saturate(t *tables, loads []*load) {
	f := measure(loads, b.rounds, b.turn)
	t.cpu, t.rate = append(t.cpu, f.cpu), append(t.rate, f.rate)
	if loads[0].pipeline == 1 {
		t.p99 = append(t.p99, f.p99)
	}
}

// saturateEach measures the selected workloads.
func (b *bench) saturateEach(t *tables, subjects []subject, workloads ...workload) {
	for _, w := range workloads {
		if b.selects(w) {
			b.saturate(t, open(w, subjects, b.turn/10))
		}
	}
}

func (b *bench) print(t *tables) string {
	return method(b.rounds) + table("Server CPU per request, µs", t.cpu...) + table("Requests per second", t.rate...) + table("p99 latency, ms", t.p99...)
}

func (b *bench) production() string {
	subjects := b.startEach(b.withThreads(), productionFlags...)
	var t tables
	for _, group := range [][]workload{
		{b.common("SET", 16), b.common("GET", 16), b.common("SET", 1), b.common("GET", 1)},
		{b.common("SET EX", 16)}, {b.common("HSET", 16)}, {b.common("MSET", 16), b.common("MGET", 16)},
	} {
		if slices.ContainsFunc(group, b.selects) {
			t.cpu = append(t.cpu, preload(group[0], subjects...))
			b.saturateEach(&t, subjects, group...)
		}
	}
	return b.print(&t)
}

func (b *bench) standalone() string {
	subjects := b.startEach(b.withThreads())
	preload(b.common("SET", 64), subjects...)
	var t tables
	b.saturateEach(&t, subjects, b.common("SET", 16), b.common("GET", 16), b.common("Lua token bucket", 16), b.common("Lua table loop", 16),
		b.common("SET", 1), b.common("GET", 1), b.common("MGET of 10 random keys", 16), b.common("SET", deepPipeline), b.common("GET", deepPipeline))
	t.rate = nil // the suite loops has the rates of standalone servers
	return b.print(&t)
}

// costs compares SET in Sextant with a feature on and off.
func (b *bench) costs() string {
	var t tables
	compare := func(feature string, on, off subject, tls bool) {
		on.name, off.name = "On", "Off"
		preload(b.common("SET", 64), on, off)
		for _, pipeline := range []int{1, 16} {
			w := b.common("SET", pipeline)
			w.name = fmt.Sprintf("%s, pipeline of %d", feature, pipeline)
			plain := newLoad(w, off)
			w.tls = tls
			b.saturate(&t, []*load{newLoad(w, on), plain})
		}
		b.stopAll()
	}
	primary := func(consistency string) subject {
		nodes := b.startNodes(b.programs[0].with("--cluster-consistency", consistency), 2, productionFlags...)
		assignSlotsAndMeet(nodes, 1)
		attachReplicas(nodes, 1)
		return subjectOf(nodes[0])
	}
	compare("Strict mode", primary("strict"), primary("async"), false)
	pair := b.startEach([]program{b.programs[0], b.programs[0]})
	compare("TLS", pair[0], pair[1], true)
	t.p99 = nil
	return b.print(&t)
}

// endpoint compares the endpoint of three shards with nutcracker (twemproxy) in front of three servers of the first peer.
func (b *bench) endpoint() string {
	if len(b.programs) < 2 {
		log.Fatal("the suite endpoint needs a peer")
	}
	var backends []*server
	for range 3 {
		backends = append(backends, b.start(b.programs[1]))
	}
	subjects := []subject{b.startEndpoint(3), subjectOf(append([]*server{b.startNutcracker(backends)}, backends...)...)}
	preload(b.common("SET", 64), subjects...)
	var t tables
	b.saturateEach(&t, subjects, b.common("GET", 1), b.common("SET", 1), b.common("GET", 16), b.common("SET", 16))
	for _, s := range subjects[0].servers {
		s.do("CONFIG", "SET", "cluster-endpoint-parallel", "yes")
	}
	for _, w := range []workload{b.common("GET", 16), b.common("SET", 16)} {
		w.name += ", parallel"
		b.saturateEach(&t, subjects, w)
	}
	t.rate = nil
	return b.print(&t)
}

func (b *bench) startNutcracker(backends []*server) *server {
	s := b.reserve(program{name: "nutcracker and " + backends[0].name, path: "nutcracker"})
	address, path := fmt.Sprintf("127.0.0.1:%d", s.port), filepath.Join(s.dir, "conf.yml")
	config := "bench:\n  listen: " + address + "\n  redis: true\n  hash: fnv1a_64\n  distribution: ketama\n  servers:\n"
	for _, backend := range backends {
		config += fmt.Sprintf("    - 127.0.0.1:%d:1\n", backend.port)
	}
	check(os.WriteFile(path, []byte(config), 0o600))
	b.spawn(s, "-c", path, "-o", filepath.Join(s.dir, "log"), "-a", "127.0.0.1", "-s", strconv.Itoa(s.port+secondPort))
	s.waitFor("listener", func() bool {
		c, err := net.Dial("tcp", address)
		return err == nil && c.Close() == nil
	})
	return s
}

//go:embed bullmq.js
var bullMQScript []byte

func (b *bench) bullMQ() string {
	const jobs, peerAttempts = 5000, 8 // Valkey 9.1.0 sometimes ends a run with a lock mismatch
	script := filepath.Join(b.dir, "bullmq.js")
	check(os.WriteFile(script, bullMQScript, 0o600))
	r, subjects := result{name: "BullMQ"}, b.startEach(b.programs)
	for range b.rounds {
		for i, s := range subjects {
			for attempt := 1; ; attempt++ {
				before := cpu(s.servers...)
				output, err := runNode(script, strconv.Itoa(s.port), strconv.Itoa(jobs))
				if err == nil {
					r.add(s.column, microsPer(cpu(s.servers...)-before, jobs))
					break
				}
				log.Printf("BullMQ failed on %s: %v: %s", s.name, err, output)
				if i == 0 || attempt == peerAttempts {
					os.Exit(1)
				}
				s.servers[0].do("FLUSHALL")
			}
		}
	}
	return method(b.rounds) + table("Server CPU per job, µs", r)
}

func runNode(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	node := exec.CommandContext(ctx, "node", args...)
	node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return node.CombinedOutput()
}
