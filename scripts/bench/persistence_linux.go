package main

import (
	"log"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// persistence measures the elapsed time of restarts, snapshots and full syncs.
func (b *bench) persistence() string {
	aof := []string{"--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"}
	subjects, rounds := b.startEach(b.programs, aof...), min(b.rounds, 5)
	preload(b.common("SET", 64), subjects...)
	var rows []result
	timed := func(name string, prepare, step func(s *server)) {
		r := result{name: name}
		for range rounds {
			for _, s := range subjects {
				prepare(s.servers[0])
				began := time.Now()
				step(s.servers[0])
				r.add(s.column, time.Since(began).Seconds())
			}
		}
		rows = append(rows, r)
	}
	stop := func(s *server) { s.stop(syscall.SIGTERM) }
	timed("Start from an AOF, s", stop, func(s *server) { b.expectKeys(b.launch(s, aof...)) })

	for _, s := range subjects {
		s.servers[0].do("CONFIG", "SET", "appendonly", "no")
		s.servers[0].do("SAVE")
	}
	timed("Start from a snapshot, s", stop, func(s *server) { b.expectKeys(b.launch(s, "--repl-diskless-sync-delay", "0")) })

	var replica *server
	timed("Full sync, s", func(s *server) {
		if replica != nil {
			stop(replica)
		}
		replica = b.start(s.program)
	}, func(s *server) {
		replica.do("REPLICAOF", "127.0.0.1", strconv.Itoa(s.port))
		replica.await("master_link_status:up", "INFO", "replication")
		b.expectKeys(replica)
	})
	stop(replica)

	latency, rate := result{name: "SET during BGSAVE: p99.9, ms"}, result{name: "SET during BGSAVE: requests/s", isRate: true}
	dump := func(s *server) string { return filepath.Join(s.dir, "dump.rdb") }
	timed("BGSAVE under load, s", func(s *server) {
		s.await("rdb_bgsave_in_progress:0", "INFO", "persistence")
		check(os.Remove(dump(s)))
	}, func(s *server) {
		l := newLoad(b.common("SET", 1), subjectOf(s))
		defer l.close()
		s.do("BGSAVE")
		during := must(l.run(func(t sample) bool { // polling for the file disturbs the server less than polling INFO
			_, err := os.Stat(dump(s))
			if t.elapsed > waitLimit {
				log.Fatalf("%s did not finish BGSAVE", s.name)
			}
			return err == nil
		}))
		latency.add(l.subject.column, percentile(during.millis, 99.9))
		rate.add(l.subject.column, float64(during.units)/during.elapsed.Seconds())
	})
	return method(rounds) + table(strconv.Itoa(b.keys)+" keys", append(rows, latency, rate)...)
}

func (b *bench) expectKeys(s *server) {
	if keys := s.do("DBSIZE").Int; keys != int64(b.keys) {
		log.Fatalf("%s has %d of %d keys", s.name, keys, b.keys)
	}
}
