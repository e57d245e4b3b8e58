//go:build integration

package parity

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	kb = 1 << 10
	mb = 1 << 20

	// maxStored bounds the keys without an expiry, so that a volatile policy can always make room.
	maxStored = 24 * mb
	// maxMessages keeps the output of all subscribers together below client-output-buffer-limit pubsub.
	maxMessages = 24 * mb
)

// mix is what a seed draws. Its actors share state, so each server needs its own mix.
type mix struct {
	rand *rand.Rand // only for drawing

	full       bool
	skewed     bool // the entries that fill the node share skewTag
	maxmemory  int  // of each node; 0 is unlimited
	policy     string
	loops      int  // 0 for proc.DefaultLoops
	moving     bool // connections change loops after every request
	shards     int  // behind the endpoint; 0 is a standalone server
	compresses bool // value-compression on Sextant
	fileless   bool // a cache in async mode; otherwise each server has its default persistence and consistency

	data     [][]string // commands that run before the clients connect
	stored   int        // bytes without an expiry
	messages int        // bytes that all subscribers receive
	actors   []*actor
}

// actor is one connection of an application.
type actor struct {
	name  string
	host  host
	resp3 bool
	// holds is the most bytes of requests, replies and messages that the server may have to keep for the actor at once.
	holds int
	// repeatable is true if a disconnection loses neither a message nor the reply to a write that has run.
	repeatable bool
	// prepare may be nil. It ends for all actors before any of them runs.
	prepare, run func(*session)
}

func (a *actor) String() string { return fmt.Sprintf("%s (%v)", a.name, a.host) }

// workload adds an application to a mix. Its keys and channels begin with id.
type workload func(m *mix, id string)

// drawMix draws the node, two caches on fast hosts, some of the common workloads, and at least one of extra, if there are any.
func drawMix(seed uint64, extra []workload) *mix {
	m := &mix{rand: rand.New(rand.NewPCG(seed, uint64(len(extra))))}
	m.compresses = seed%2 == 1 // without a draw that would change the others
	m.fileless = seed%3 == 0
	m.full = m.rand.IntN(4) > 0
	m.maxmemory = pick(m, 0, 256*mb)
	if m.full {
		m.maxmemory = pick(m, 64*mb, 64*mb, 96*mb)
	}
	m.policy = pick(m, "noeviction",
		pick(m, "allkeys-lru", "allkeys-lru", "allkeys-lfu", "allkeys-random", "allkeys-adaptive"),
		pick(m, "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"))
	m.loops = pick(m, 1, 2, 3)
	if seed%4 < 2 {
		m.loops = 0
	}
	m.shards = pick(m, 0, 0, 1, 3)
	if len(extra) > 0 {
		m.shards = pick(m, 0, 3, 3)
	}

	m.actors = append(m.actors, cacheClient("sessions", host{}, 2*kb), cacheClient("web", host{}, 100*kb))
	for i := range 3 + m.rand.IntN(4) {
		from := commonWorkloads
		if i < len(extra) {
			from = extra
		}
		pick(m, from...)(m, fmt.Sprint("app", i))
	}
	m.moving = pick(m, false, true) && m.loops > 1
	return m
}

func (m *mix) String() string {
	return fmt.Sprintf("full %v, maxmemory %d MB, %s, event-loops %d, moving %v, %d shards behind the endpoint, overcommitted %v, compression %v, fileless %v",
		m.full, m.maxmemory/mb, m.policy, m.loops, m.moving, m.shards, m.overcommitted(), m.compresses, m.fileless)
}

func pick[T any](m *mix, choices ...T) T { return choices[m.rand.IntN(len(choices))] }

func (m *mix) drawHost() host {
	slow := host{bytesPerSecond: pick(m, mb, 2*mb)}
	pausing := host{pauseAt: pick(m, 0, time.Duration(m.rand.IntN(1500))*time.Millisecond), pause: pick(m, 3*time.Second, 7*time.Second, 8*time.Second)}
	return pick(m, host{}, slow, slow, pausing, pausing)
}

// reserve reports whether size more bytes without an expiry fit, and counts them if so.
func (m *mix) reserve(size int) bool {
	if m.stored+size > maxStored {
		return false
	}
	m.stored += size
	return true
}
