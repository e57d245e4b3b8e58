// Package density ranks keys for eviction by hit density: the hits that a key is expected to get, per byte and per unit of time in
// the cache. It learns the hit rate of keys by their age and their number of earlier hits. It sees only stamps, sizes and hashes.
package density

import (
	"math"
	"sync"
	"sync/atomic"
)

const (
	// The model is updated after a sixteenth of a turnover, within these numbers of evictions.
	minPeriod, maxPeriod = 256, 4096
	// forgetting is the rate, per turnover, at which observations lose weight.
	forgetting = 0.3
	// maxPeriodTicks limits the weight of a long period without evictions, whose census describes only its end.
	maxPeriodTicks = 512
	// recencyWeight makes the policy prefer recently used keys where it has observed no hits.
	recencyWeight = 1e-4
)

// An event is a cell plus one of these offsets.
const (
	eventHit    = 0 * cells // a key was used, or an evicted key has returned
	eventSample = 1 * cells // a random key was in the cell
	eventGhost  = 2 * cells // a random ghost was in the cell
	eventKinds  = 3
)

// Log buffers the events of one goroutine, so that a request writes no shared memory. The zero value is ready.
type Log struct {
	n, evictions int
	random       uint64 // the state of a linear congruential generator
	events       [128]uint16
}

// Model is safe for concurrent use.
type Model struct {
	countKeys func() int64 // immutable

	// Written under mu.
	evictionTicks atomic.Int64
	checkpoints   atomic.Pointer[[]checkpoint]
	worth         atomic.Pointer[[cells]float32] // expected hits per tick
	_             [64]byte

	ghostSlots atomic.Int64 // of all Ghosts

	mu struct {
		sync.Mutex
		keys  float64 // at the start of the period; 0 before the first eviction
		ticks float64 // evictionTicks with its fraction

		// The current period.
		began     float64 // in ticks
		evictions float64
		events    [eventKinds * cells]int64

		// Decaying sums over the periods. exposure is the time that keys and ghosts have spent in a cell.
		hits, exposure [cells]float64
	}
}

// New returns a model for a cache with countKeys keys. That function must take no lock.
func New(countKeys func() int64) *Model {
	m := &Model{countKeys: countKeys}
	m.checkpoints.Store(new([]checkpoint))
	m.worth.Store(new([cells]float32))
	return m
}

// Hit records an access and returns the key's new stamp.
func (m *Model) Hit(log *Log, stamp uint32, now Time) uint32 {
	m.record(log, eventHit+cellOf(stamp, now.age(stamp)))
	return log.counted(now.Stamp(stamp))
}

// Rank returns a number that is greater for a key that should be evicted sooner. The key must be a random sample.
func (m *Model) Rank(log *Log, stamp uint32, bytes int64, now Time) uint64 {
	age := now.age(stamp)
	cell := cellOf(stamp, age)
	m.record(log, eventSample+cell)
	worth := max(m.worth.Load()[cell], ownRate(stamp, age))
	// This is bytes / (worth + recency/idle), with one division.
	idle, recency := float32(age+2), recencyWeight*float32(1+stamp>>timeBits)
	return uint64(math.Float32bits(float32(bytes) * idle / (float32(worth*idle) + recency)))
}

func (m *Model) record(log *Log, event int) {
	log.events[log.n] = uint16(event)
	log.n++
	if log.n == len(log.events) {
		m.flush(log)
	}
}

func (m *Model) flush(log *Log) {
	if m.evictionTicks.Load() > 0 { // there is nothing to learn for a node that has never been full
		m.mu.Lock()
		for _, event := range log.events[:log.n] {
			m.mu.events[event]++
		}
		m.mu.Unlock()
	}
	log.n = 0
}

// countEviction advances the time, in steps of several evictions, and updates the model at the end of a period.
func (m *Model) countEviction(log *Log, nowMs int64) {
	const step = 16
	log.evictions++
	if log.evictions%step != 0 {
		return
	}
	s := &m.mu
	s.Lock()
	defer s.Unlock()
	m.checkpointLocked(nowMs / 1000)
	s.evictions += step
	s.ticks += step * turnoverTicks / max(s.keys, turnoverTicks)
	if ticks := int64(s.ticks); ticks != m.evictionTicks.Load() {
		m.evictionTicks.Store(ticks)
	}
	now := float64(nowMs)/1000 + s.ticks
	if s.keys > 0 {
		if s.evictions < min(max(s.keys/16, minPeriod), maxPeriod) {
			return
		}
		m.learnLocked(now - s.began)
	}
	s.keys, s.began, s.evictions = float64(max(m.countKeys(), 1)), now, 0
	clear(s.events[:])
}

// learnLocked adds a period of the given number of ticks to the model. REQUIRES: m.mu.
func (m *Model) learnLocked(period float64) {
	s := &m.mu
	var samples int64
	for _, n := range s.events[eventSample:][:cells] {
		samples += n
	}
	if samples == 0 || period <= 0 {
		return
	}
	weight := min(1, maxPeriodTicks/period)
	decay := math.Exp(-forgetting * s.evictions / max(s.keys, turnoverTicks))
	keysPerSample, ghostsPerSample := s.keys/float64(samples), float64(m.ghostSlots.Load())/s.evictions
	for cell := range cells {
		population := float64(s.events[eventSample+cell])*keysPerSample + float64(s.events[eventGhost+cell])*ghostsPerSample
		s.hits[cell] = decay*s.hits[cell] + weight*float64(s.events[eventHit+cell])
		s.exposure[cell] = decay*s.exposure[cell] + weight*population*period
	}
	worth := new([cells]float32)
	for from := 0; from < cells; from += ages {
		estimate(worth[from:][:ages], s.hits[from:], s.exposure[from:])
	}
	m.worth.Store(worth)
}

// estimate computes the worth at each age of one class: the best ratio of hits to time over all ages up to which a key could be kept.
func estimate(worth []float32, hits, exposure []float64) {
	const priorKeys = 20 // are assumed to have passed each age without a hit, which damps sparse cells
	var survival, dwell [ages]float64
	for age := range ages {
		width := float64(int(1) << (age / 2))
		survival[age], dwell[age] = 1, width
		if rate := hits[age] / (exposure[age] + priorKeys*width); rate*width > 1e-9 {
			survival[age] = math.Exp(-rate * width)
			dwell[age] = (1 - survival[age]) / rate
		}
	}
	for age := range ages {
		best, waiting, spent := 0.0, 1.0, 0.0
		for until := age; until < ages && best*spent < 1; until++ {
			spent, waiting = spent+waiting*dwell[until], waiting*survival[until]
			if 1-waiting > best*spent {
				best = (1 - waiting) / spent
			}
		}
		worth[age] = float32(best)
	}
}
