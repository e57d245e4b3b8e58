//go:build integration

package parity

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
)

const (
	skewTag = "{shop}"
	hotKeys = 200
)

// TestSkewedCacheAgainstRedis also compares how many hot keys survive in a full cache that keeps most keys under one hash tag.
func TestSkewedCacheAgainstRedis(t *testing.T) {
	t.Parallel()
	redis := proc.PinnedRedis(t)
	eachSeed(t, (*redisSeeds+2)/3, func(t *testing.T, seed uint64) {
		reference, subject := startRedis(t, redis, drawSkewedMix(seed)), startSextant(t, proc.Binary(), drawSkewedMix(seed))
		compare(t, reference, subject)
		expected, actual := reference.hotSurvivors(), subject.hotSurvivors()
		t.Logf("%d of %d hot keys survive; reference: %d", actual, hotKeys, expected)
		assert.GreaterOrEqual(t, actual, expected-hotKeys/10, "DIFFERENCE: hot keys that survive")
	})
}

func hotKey(i int) string { return fmt.Sprint("session:", i) }

func (s *server) hotSurvivors() (n int64) {
	for i := range hotKeys {
		n += s.nodes[0].Reply("EXISTS", hotKey(i)).Int
	}
	return n
}

// drawSkewedMix draws a standalone cache whose sessions have no hash tag. Slow reads keep locking the other keys.
func drawSkewedMix(seed uint64) *mix {
	m := &mix{rand: rand.New(rand.NewPCG(seed, 0)), full: true, skewed: true, maxmemory: 96 * mb, loops: int(seed%2) * 3}
	m.policy = pick(m, "allkeys-lru", "allkeys-lfu", "allkeys-adaptive", "volatile-lru", "volatile-lfu", "volatile-ttl")
	products := skewTag + "products"
	for batch := range 200 {
		add := []string{"SADD", products}
		for i := range 1000 {
			add = append(add, strconv.Itoa(1000*batch+i))
		}
		m.data = append(m.data, add)
	}
	var writes, reads [][]string
	for i := range hotKeys {
		writes = append(writes, []string{"SET", hotKey(i), payload(200), "EX", "7200"})
		reads = append(reads, []string{"GET", hotKey(i)})
	}
	m.actors = append(m.actors,
		&actor{name: "hot sessions", run: func(s *session) {
			time.Sleep(time.Second) // LRU clocks count seconds, and the old entries must be older
			s.pipeline(writes...)
			for range s.every(2 * tick) {
				s.pipeline(reads...)
			}
		}},
		&actor{name: "report", run: func(s *session) {
			for range s.every(10 * tick) {
				s.do("SORT_RO", products, "LIMIT", "0", "10")
			}
		}})
	for i := range 3 {
		m.actors = append(m.actors, &actor{name: fmt.Sprint("shop ", i), holds: 8 * kb, run: func(s *session) {
			for round := range s.every(tick / 2) {
				s.do("SET", fmt.Sprint(skewTag, i, ":", round), payload(8*kb), "EX", "3600")
			}
		}})
	}
	return m
}
