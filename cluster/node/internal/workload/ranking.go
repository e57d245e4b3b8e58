package workload

import (
	"cmp"
	"slices"
)

// These bound a ranking to about 2 MB.
const (
	rankingCapacity = 2048
	maxKeyBytes     = 1024 // longer keys count under their prefix
)

// ranking finds the heaviest keys of a stream with the Space-Saving algorithm, evicting in batches. A key's weight is never
// overstated, and understated by at most 2/rankingCapacity of the total. It is not safe for concurrent use.
type ranking struct {
	index   map[string]int // into entries
	entries []rankedKey
	total   int64
	floor   int64 // upper bound on the weight of any key that has no entry
}

type rankedKey struct {
	key    string
	weight int64 // since the entry was created
	missed int64 // upper bound on the weight before that
}

func newRanking() *ranking { return &ranking{index: map[string]int{}} }

func (r *ranking) add(key []byte, weight int64) {
	r.total += weight
	key = key[:min(len(key), maxKeyBytes)]
	if i, ok := r.index[string(key)]; ok {
		r.entries[i].weight += weight
		return
	}
	if len(r.entries) == rankingCapacity {
		r.evictLighterHalf()
	}
	e := rankedKey{string(key), weight, r.floor}
	r.index[e.key] = len(r.entries)
	r.entries = append(r.entries, e)
}

func (r *ranking) evictLighterHalf() {
	const keep = rankingCapacity / 2
	slices.SortFunc(r.entries, func(a, b rankedKey) int { return cmp.Compare(b.weight+b.missed, a.weight+a.missed) })
	r.floor = r.entries[keep].weight + r.entries[keep].missed
	r.entries = r.entries[:keep]
	clear(r.index)
	for i, e := range r.entries {
		r.index[e.key] = i
	}
}

// top returns up to n keys, the heaviest first.
func (r *ranking) top(n int) []rankedKey {
	all := slices.Clone(r.entries)
	slices.SortFunc(all, func(a, b rankedKey) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.key, b.key)) })
	return all[:min(n, len(all))]
}
