package main

import (
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"time"
)

// The suites in this file measure whole clusters below their capacity.

func (b *bench) paced() string {
	const shards = 3
	rounds := min(b.rounds, 5)
	var all []subject
	cluster := func(p program) subject {
		nodes := b.startNodes(p, 2*shards, "--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru", "--auto-aof-rewrite-percentage", "0")
		assignSlotsAndMeet(nodes, shards)
		all = append(all, subjectOf(nodes...))
		return all[len(all)-1]
	}
	oneLoop := cluster(b.programs[0].with("--event-loops", "1"))
	largerProgram := b.programs[0]
	largerProgram.env = []string{"GOMAXPROCS=8"}
	larger := cluster(largerProgram)
	strictProgram := b.programs[0].with("--event-loops", "1", "--cluster-consistency", "strict")
	if b.train { // many containers forbid io_uring
		strictProgram = strictProgram.with("--io-uring", "no")
	}
	strict := cluster(strictProgram)
	var peers []subject
	for _, p := range b.programs[1:] {
		peers = append(peers, cluster(p))
	}
	for _, c := range all {
		attachReplicas(c.servers, shards)
		fillPaced(c.servers[:shards])
	}
	time.Sleep(5 * time.Second) // for the background work that follows a fill

	var rows []result
	// row measures one load. The variant, if any, gets a row of its own with the same figures of the peers, and sends no WAIT.
	row := func(name string, rate float64, wait bool, variantName string, variant subject) {
		if !b.only.MatchString("Paced: " + name) {
			return
		}
		plain, varied := result{name: name}, result{name: variantName}
		for round := range uint64(rounds) {
			plain.add(oneLoop.column, pacedCost(oneLoop.servers, shards, rate, wait, round))
			if variantName != "" {
				varied.add(variant.column, pacedCost(variant.servers, shards, rate, false, round))
			}
			for _, c := range peers {
				plain.add(c.column, pacedCost(c.servers, shards, rate, wait, round))
			}
		}
		rows = append(rows, plain)
		if variantName != "" {
			varied.series = append(varied.series, plain.series[1:]...)
			rows = append(rows, varied)
		}
	}
	persist := func(fsync string) {
		for _, s := range b.running {
			s.do("CONFIG", "SET", "appendonly", "yes", "appendfsync", fsync)
		}
		for _, s := range b.running {
			s.await("aof_rewrite_scheduled:0", "INFO", "persistence")
			s.await("aof_rewrite_in_progress:0", "INFO", "persistence")
		}
	}
	row("Idle", 0, false, "Idle, default loops of 8 CPUs", larger)
	row("1,000 requests/s", 1000, false, "1,000, default loops of 8 CPUs", larger)
	row("5,000 requests/s", 5000, false, "", subject{})
	row("20,000 requests/s", 20_000, false, "", subject{})
	row("5,000 with WAIT", 5000, true, "5,000 in strict mode (peers: WAIT)", strict)
	persist("everysec")
	row("5,000 with an AOF", 5000, false, "5,000 with an AOF, default loops of 8 CPUs", larger)
	persist("always")
	row("1,000 with appendfsync always", 1000, false, "", subject{})
	return method(rounds) + table("CPU of all six nodes, ms/s", rows...)
}

// idle forms a cluster of 30 primaries and 30 replicas.
func (b *bench) idle() string {
	const shards = 30
	window := time.Duration(min(max(b.rounds, 5), 15)) * time.Second
	formation, cost, traffic := result{name: "Formation, s"}, result{name: "Idle CPU per node, ms/s"}, result{name: "Idle bus traffic per node, KB/s"}
	for _, p := range b.programs {
		nodes, began, c := b.startNodes(p, 2*shards), time.Now(), column{name: p.name}
		assignSlotsAndMeet(nodes, shards)
		attachReplicas(nodes, shards)
		formation.add(c, time.Since(began).Seconds())
		time.Sleep(window)
		began, received, spent := time.Now(), busBytes(nodes), cpu(nodes...)
		time.Sleep(window)
		cost.add(c, (cpu(nodes...)-spent).Seconds()*1e3/window.Seconds()/(2*shards))
		traffic.add(c, (busBytes(nodes)-received)/1e3/time.Since(began).Seconds()/(2*shards))
		b.stopAll()
	}
	return method(1) + table("Sixty nodes", formation, cost, traffic)
}

// busBytes returns the bytes that the bus connections of nodes with consecutive ports have received.
func busBytes(nodes []*server) (sum float64) {
	const busOffset = 10_000
	filter := fmt.Sprintf("( sport >= :%d and sport <= :%d ) or ( dport >= :%[1]d and dport <= :%[2]d )",
		nodes[0].port+busOffset, nodes[len(nodes)-1].port+busOffset)
	sockets := must(exec.Command("ss", "-Htin", filter).Output())
	for _, match := range regexp.MustCompile(`bytes_received:(\d+)`).FindAllSubmatch(sockets, -1) {
		sum += must(strconv.ParseFloat(string(match[1]), 64))
	}
	return sum
}
