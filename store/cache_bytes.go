package store

import (
	"sync"
	"sync/atomic"
)

// The store does not count bytes by database, because that would cost every write. It estimates the size of the cache databases from
// their key counts, which are current, and the mean size of a sample of their keys in each stripe.
const (
	// A stripe is sampled again after cacheSurveyMs, or when its number of cache keys has doubled or halved.
	cacheSurveyMs = 2000
	// The stripes divide cacheSurveyKeys by their numbers of keys, within the bounds for one sample.
	cacheSurveyKeys                = 8192
	minCacheSample, maxCacheSample = 16, 2048
	// cacheSurveyStepKeys is about how many keys one call of SurveyCaches measures at most.
	cacheSurveyStepKeys = 4096
)

// cacheSurvey has the samples for one set of cache databases.
type cacheSurvey struct {
	caches DatabaseSet // immutable

	mu      sync.Mutex // guards next and the samples; its holder does not wait for a stripe
	next    int        // the stripe at which the next call begins
	samples []cacheSample
}

type cacheSample struct {
	atMs, keys int64
	meanBytes  atomic.Int64 // read without a lock
}

func (c *cacheSample) due(keys, nowMs int64) bool {
	age := nowMs - c.atMs
	return age >= cacheSurveyMs || age < 0 || keys > 2*c.keys || keys < c.keys/2
}

// planCacheSurvey discards the samples of other databases.
func (s *Store) planCacheSurvey(caches DatabaseSet) {
	if caches.Empty() {
		s.cacheSurvey.Store(nil)
	} else if old := s.cacheSurvey.Load(); old == nil || old.caches != caches {
		s.cacheSurvey.Store(&cacheSurvey{caches: caches, samples: make([]cacheSample, len(s.stripes))})
	}
}

// CacheBytes estimates the part of UsedBytes that the keys of the cache databases take. It is 0 if there are no such databases, and
// until SurveyCaches has seen their keys. It takes no lock.
func (s *Store) CacheBytes() (bytes int64) {
	v := s.cacheSurvey.Load()
	if v == nil {
		return 0
	}
	for i := range s.stripes {
		bytes += min(v.samples[i].meanBytes.Load()*s.evictable(i, AllKeysLRU), s.stripes[i].used.Load())
	}
	return bytes
}

// SurveyCaches refreshes the samples behind CacheBytes. It leaves locked stripes to a later call. Call it several times a second.
// It needs no Txn.
func (s *Store) SurveyCaches(nowMs int64) {
	v := s.cacheSurvey.Load()
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	total := s.evictableKeys()
	var t Txn
	for n, left := 0, int64(cacheSurveyStepKeys); n < len(s.stripes) && left > 0; n++ {
		stripe := v.next
		v.next = (stripe + 1) % len(s.stripes)
		sample, keys := &v.samples[stripe], s.evictable(stripe, AllKeysLRU)
		if keys == 0 || !sample.due(keys, nowMs) || !t.TryBeginStripe(s, 0, stripe) {
			continue
		}
		t.ExpectReads()
		size := min(max(cacheSurveyKeys*keys/max(total, 1), minCacheSample), maxCacheSample)
		bytes, measured := s.sampleCaches(&s.stripes[stripe], v.caches, int(max(keys/size, 1)))
		t.End()
		if measured > 0 {
			sample.atMs, sample.keys = nowMs, keys
			sample.meanBytes.Store((bytes + measured/2) / measured)
		}
		left -= measured
	}
}

// sampleCaches measures one in every stride keys of the cache databases in a held stripe. Each table contributes in proportion to its
// keys. Their order is that of their hashes, so the first ones are a random sample.
func (s *Store) sampleCaches(st *stripe, caches DatabaseSet, stride int) (bytes, measured int64) {
	credit, wanted := stride/2, 0
	measure := func(b block) {
		if wanted > 0 {
			wanted--
			measured++
			bytes += Entry{st: st, b: b}.MemoryUsage()
		}
	}
	for db := range s.databases {
		p := st.parts[s.spaces[db].Load()].Load()
		if p == nil || !caches.Has(db) {
			continue
		}
		tables := s.tablesOf(p)
		for i := range tables {
			if !tables[i].used() {
				continue
			}
			credit += st.keysOf(&tables[i])
			wanted, credit = credit/stride, credit%stride
			for pos, more := uint64(0), true; more && wanted > 0; more = pos != 0 {
				_, pos = st.scanStep(&tables[i], pos, wanted, measure)
			}
		}
	}
	return bytes, measured
}
