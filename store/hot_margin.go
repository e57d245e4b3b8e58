package store

import (
	"slices"
	"sync"
)

const (
	// surveyParts is about how many parts one call of evictionCovers samples, which bounds its time.
	surveyParts = 16
	// surveyKeys is the size of each sample.
	surveyKeys = 5
)

// volatileSurvey measures the keys with a TTL, in passes over the stripes. A pass ends early when it has found enough.
type volatileSurvey struct {
	mu     sync.Mutex // guards the rest; its holder does not wait for a stripe
	stripe int        // the next one in this pass
	bytes  int64      // found in this pass
	enough bool       // the result of the last pass
}

// evictionCovers reports whether eviction can make room for a hot set. Under a volatile policy, it measures the keys with a TTL,
// because they may be a few locks beside large persistent values. A pass leaves out the stripes that are locked. That can only
// lower the result, which keeps hot values compressed until the next pass.
func (s *Store) evictionCovers(bytes int64) bool {
	scope := s.EvictionScope()
	if !scope.Caches.Empty() {
		return s.CacheBytes() >= marginSets*bytes
	}
	policy := scope.Policy
	if !policy.volatile() {
		return s.Evictable(policy)
	}
	v := &s.hot.survey
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.UsedBytes() < s.shortFrom.Load() { // nothing uses the hot set
		v.stripe, v.bytes, v.enough = 0, 0, false
		return false
	}
	var t Txn
	for parts := 0; parts < surveyParts; {
		if s.evictable(v.stripe, policy) > 0 && t.TryBeginStripe(s, 0, v.stripe) {
			t.ExpectReads()
			found, sampled := s.volatileBytes(&s.stripes[v.stripe])
			t.End()
			v.bytes, parts = v.bytes+found, parts+sampled
		}
		v.stripe++
		if enough := v.bytes >= marginSets*bytes; enough || v.stripe == len(s.stripes) {
			v.stripe, v.bytes, v.enough = 0, 0, enough
			break
		}
	}
	return v.enough
}

// volatileBytes estimates a lower bound for the memory of the keys with a TTL in a held stripe: half of them have at least the median
// size. A mean would let one large value speak for many small ones. It also returns how many parts it has sampled.
func (s *Store) volatileBytes(st *stripe) (bytes int64, parts int) {
	var drawn [surveyKeys]block
	var sizes [surveyKeys]int64
	for db := range s.databases {
		p := st.parts[s.spaces[db].Load()].Load()
		if p == nil || p.volatile() == 0 {
			continue
		}
		parts++
		sample := st.sample(drawn[:0], int(min(surveyKeys, p.volatile())), s.tablesOf(p), true, int(p.keys()), s.hiddenSlots.Load())
		for i, b := range sample {
			sizes[i] = Entry{st: st, b: b}.MemoryUsage()
		}
		if n := len(sample); n > 0 {
			slices.Sort(sizes[:n])
			bytes += sizes[(n-1)/2] * ((p.volatile() + 1) / 2)
		}
	}
	return bytes, parts
}
