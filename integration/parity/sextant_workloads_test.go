//go:build integration

package parity

import (
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// sextantWorkloads use features that Redis lacks.
var sextantWorkloads = []workload{catalogue, crossShard}

// catalogue is a shop with an index: web servers search it and ask for facets, and a job exports it while it changes prices.
func catalogue(m *mix, id string) {
	const items = 4000
	if !m.reserve(4 * mb) {
		return
	}
	m.data = append(m.data, proc.Words("FT.CREATE", id, "PREFIX", 1, id+":item:", strings.Fields("SCHEMA title TEXT seller TAG price NUMERIC SORTABLE")))
	for i := range items {
		m.data = append(m.data, proc.Words("HSET", fmt.Sprint(id, ":item:", i), "title", fmt.Sprint("chair model", i%50), "seller", fmt.Sprint("s", i%3000), "price", i))
	}
	// A query holds its groups, although the reply is small.
	facets := proc.Words("FT.AGGREGATE", id, strings.Fields("* GROUPBY 1 @seller REDUCE COUNT 0 AS n REDUCE AVG 1 @price AS p SORTBY 2 @n DESC MAX 10"))
	for i := range pick(m, 2, 8) {
		m.actors = append(m.actors, &actor{name: fmt.Sprint(id, " facets ", i), holds: 2 * mb, run: func(s *session) {
			for range s.every(2 * time.Second) {
				reply := s.do(facets...)
				s.expect(reply.Err() != nil || len(reply.Elems) == 11, "the facets are incomplete")
			}
		}})
	}
	m.actors = append(m.actors, &actor{name: id + " search", host: m.drawHost(), holds: 4 * kb, run: func(s *session) {
		for round := range s.every(4 * tick) {
			s.do("FT.SEARCH", id, fmt.Sprint("model", round%50))
		}
	}})
	m.actors = append(m.actors, &actor{name: id + " cursor", host: m.drawHost(), holds: 256 * kb, run: func(s *session) {
		seen := map[string]bool{}
		request := proc.Words("FT.AGGREGATE", id, strings.Fields("* LOAD 1 @__key SORTBY 2 @price ASC MAX 100000 WITHCURSOR COUNT 100"))
		for round := range s.every(2 * tick) {
			page := s.do(request...).Elems
			if len(page) != 2 {
				return
			}
			for _, row := range page[0].Elems[1:] {
				key := row.Elems[1].Text()
				s.expect(!seen[key], "the cursor delivered "+key+" twice")
				seen[key] = true
				if len(seen)%10 == 0 {
					s.do(proc.Words("HSET", key, "price", items+round)...)
				}
			}
			if page[1].Int == 0 {
				s.expect(len(seen) == items || strings.HasPrefix(m.policy, "allkeys"), fmt.Sprint("the cursor delivered ", len(seen), " documents"))
				return
			}
			request = proc.Words("FT.CURSOR", "READ", id, page[1].Int)
		}
	}})
}

// crossShard sends commands and transactions whose keys are in different slots, and commands that cover all shards.
func crossShard(m *mix, id string) {
	const width = 8
	size := pick(m, 200, 4*kb, 40*kb)
	for i := range 1 + m.rand.IntN(3) {
		m.actors = append(m.actors, &actor{name: fmt.Sprintf("%s cross-shard client %d of %d-byte values", id, i, size), host: m.drawHost(), holds: width * size,
			run: func(s *session) {
				for round := range s.every(5 * tick) {
					var keys []string
					write := []string{"MSET"}
					for k := range width {
						keys = append(keys, fmt.Sprint(id, ":part:", i, ":", k))
						write = append(write, keys[k], payload(size))
					}
					s.do(write...)
					for _, value := range s.do(proc.Words("MGET", keys)...).Elems {
						s.expectValue(value, size)
					}
					s.pipeline([]string{"MULTI"}, []string{"HINCRBY", fmt.Sprint(id, ":account:", round%16), "balance", "-1"},
						[]string{"HINCRBY", fmt.Sprint(id, ":account:", (round+1+i)%16), "balance", "1"}, []string{"EXEC"})
					s.do(proc.Words("DEL", keys)...)
					s.pipeline([]string{"DBSIZE"}, []string{"SCAN", "0", "COUNT", "100"})
				}
			}})
	}
}
