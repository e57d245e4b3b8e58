//go:build integration

package parity

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// commonWorkloads run on Redis too. A workload that appears twice is drawn twice as often.
var commonWorkloads = []workload{
	caches, uploads, queue, queue, scripts, scripts, transactions, pipelines, exports, exports, exports, subscribers, subscribers, tracking,
}

const tick = 50 * time.Millisecond

var filler = strings.Repeat("0123456789abcdef", 4*mb/16)

func payload(size int) string { return filler[:size] }

func caches(m *mix, id string) {
	size := pick(m, 200, 2*kb, 20*kb, 100*kb, 300*kb)
	for i := range 1 + m.rand.IntN(3) {
		m.actors = append(m.actors, cacheClient(fmt.Sprint(id, ":", i), m.drawHost(), size))
	}
}

// cacheClient stores new pages at up to 600 KB/s, and reads them back.
func cacheClient(id string, h host, size int) *actor {
	depth := max(1, min(10, 30*kb/size))
	return &actor{name: fmt.Sprintf("%s cache of %d-byte pages", id, size), host: h, holds: 2 * depth * size, run: func(s *session) {
		for round := range s.every(tick * time.Duration(1+size/(30*kb))) {
			var writes, reads [][]string
			for i := range depth {
				key := fmt.Sprint(id, ":page:", round, ":", i)
				writes, reads = append(writes, []string{"SET", key, payload(size), "EX", "3600"}), append(reads, []string{"GET", key})
			}
			s.pipeline(writes...)
			for _, reply := range s.pipeline(reads...) {
				s.expectValue(reply, size)
			}
		}
	}}
}

// uploads replace and read one large value each.
func uploads(m *mix, id string) {
	size := pick(m, mb, 2*mb, 4*mb)
	for i := range 1 + m.rand.IntN(2) {
		key := fmt.Sprint(id, ":file:", i)
		m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s of %d MB", key, size/mb), host: m.drawHost(), holds: size, repeatable: true,
			run: func(s *session) {
				for range s.every(3 * time.Second) {
					s.do("SET", key, payload(size), "EX", "3600")
					s.expectValue(s.do("GET", key), size)
				}
			}})
	}
}

// addList stores a list of count elements.
func (m *mix) addList(key string, count, size int) {
	for elements := range slices.Chunk(slices.Repeat([]string{payload(size)}, count), max(1, 32*kb/size)) {
		m.data = append(m.data, proc.Words("RPUSH", key, elements))
	}
}

// queue has a backlog of one batch for each worker, and a producer that adds up to 4 MB.
func queue(m *mix, id string) {
	key, workers, size := id+":jobs", 1+m.rand.IntN(3), pick(m, kb, 16*kb)
	batch := pick(m, 64*kb, 2*mb, 4*mb, 6*mb) / size
	if !m.reserve(workers*batch*size + 4*mb) {
		return
	}
	m.addList(key, workers*batch, size)
	m.actors = append(m.actors, &actor{name: id + " producer", holds: 16 * kb, run: func(s *session) {
		for range s.every(tick) {
			s.do(proc.Words("RPUSH", key, slices.Repeat([]string{payload(size)}, 16*kb/size))...)
		}
	}})
	pop := pick(m, proc.Words("LPOP", key, batch), proc.Words("BLMPOP", 0.1, 1, key, "LEFT", "COUNT", batch))
	for i := range workers {
		h := m.drawHost()
		h.pauseAt = 0 // the first batch is the large one
		m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s worker %d, %s of %d KB", id, i, pop[0], batch*size/kb), host: h, holds: batch * size,
			run: func(s *session) {
				for range s.every(10 * tick) {
					jobs := s.do(pop...).Elems
					if pop[0] == "BLMPOP" && len(jobs) == 2 {
						jobs = jobs[1].Elems
					}
					for _, job := range jobs {
						s.expectValue(job, size)
					}
				}
			}})
	}
}

// scripts call a rate limiter. Some variants compute for about a millisecond while they hold their keys.
func scripts(m *mix, id string) {
	const limiter = `local n = redis.call('incr', KEYS[1])
		if redis.call('ttl', KEYS[1]) < 0 then redis.call('expire', KEYS[1], 60) end
		for i = 1, tonumber(ARGV[1]) do end
		return n`
	for i := range 1 + m.rand.IntN(2) {
		steps := pick(m, 0, 2000)
		m.actors = append(m.actors, &actor{name: fmt.Sprint(id, " rate limiter ", i), host: m.drawHost(), holds: 4 * kb, run: func(s *session) {
			for round := range s.every(tick) {
				var calls [][]string
				for user := range 10 {
					calls = append(calls, proc.Words("EVAL", limiter, 1, fmt.Sprint(id, ":rate:", round%20, ":", user), steps))
				}
				for _, reply := range s.pipeline(calls...) {
					s.expect(reply.Err() != nil || reply.Int > 0, "the script returned no count")
				}
			}
		}})
	}
}

// transactions update a cart under WATCH.
func transactions(m *mix, id string) {
	size := pick(m, 200, 20*kb)
	for i := range 1 + m.rand.IntN(3) {
		m.actors = append(m.actors, &actor{name: fmt.Sprint(id, " transactions ", i), host: m.drawHost(), holds: size, run: func(s *session) {
			for round := range s.every(2 * tick) {
				cart := fmt.Sprintf("{%s:%d}:cart", id, round%8)
				s.pipeline([]string{"WATCH", cart}, []string{"HGET", cart, "items"})
				result := s.pipeline([]string{"MULTI"}, []string{"HINCRBY", cart, "items", "1"},
					[]string{"SET", fmt.Sprint(cart, ":", i, ":", round), payload(size), "EX", "3600"}, []string{"EXEC"})[3]
				s.expect(result.IsNull() || result.Err() != nil || len(result.Elems) == 2, "EXEC did not return two replies")
			}
		}})
	}
}

// pipelines are batch jobs whose requests and replies both exceed the buffers of the sockets.
func pipelines(m *mix, id string) {
	count, size, writes := pick(m, 200, 1000), pick(m, kb, 8*kb), pick(m, false, true)
	template, pad := "{"+id+"}:template", payload(kb)
	m.data = append(m.data, []string{"SET", template, payload(size)})
	var requests [][]string
	for i := range count {
		other := []string{"ECHO", pad}
		if writes {
			other = []string{"SET", fmt.Sprintf("{%s}:row:%d", id, i), pad, "EX", "3600"}
		}
		requests = append(requests, []string{"GET", template}, other)
	}
	m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s pipeline of %d KB with %s", id, count*size/kb, requests[1][0]), host: m.drawHost(),
		holds: count * (size + len(pad)), repeatable: !writes, run: func(s *session) {
			for range s.every(3 * time.Second) {
				for pair := range slices.Chunk(s.pipeline(requests...), 2) {
					s.expectValue(pair[0], size)
				}
			}
		}})
}

// exports read a large collection with one command.
func exports(m *mix, id string) {
	const size = 4 * kb
	key, count := id+":orders", pick(m, 2*mb, 8*mb, 10*mb)/size
	if !m.reserve(count * size) {
		return
	}
	read := pick(m, []string{"LRANGE", key, "0", "-1"}, []string{"HVALS", key},
		[]string{"EVAL_RO", "return redis.call('lrange', KEYS[1], 0, -1)", "1", key})
	if read[0] == "HVALS" {
		for i := range count {
			m.data = append(m.data, []string{"HSET", key, strconv.Itoa(i), payload(size)})
		}
	} else {
		m.addList(key, count, size)
	}
	for i := range 2 + m.rand.IntN(2) {
		m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s export %d, %s of %d MB", id, i, read[0], count*size/mb), host: m.drawHost(),
			holds: count * size, repeatable: true, run: func(s *session) {
				for range s.every(2 * time.Second) {
					reply := s.do(read...)
					s.expect(len(reply.Elems) == count || reply.Err() != nil || strings.HasPrefix(m.policy, "allkeys"), "the export is incomplete")
				}
			}})
	}
}
