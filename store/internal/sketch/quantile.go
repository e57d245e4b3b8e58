package sketch

import "sort"

// A digest normally consists of two ordered runs, the sorted and the recent centroids. A quantile is then found by binary search.
const (
	rankStride = 16
	maxRecent  = 1024 // bounds what one insertion moves
)

// noteRank extends t.ranks, given the weight of the first n sorted centroids.
func (t *TDigest) noteRank(n int, weight float64) {
	if n == (len(t.ranks)+1)*rankStride {
		t.ranks = append(t.ranks, weight)
	}
}

// insertRecent moves c, the last centroid, to its place among the recent ones, after those with the same mean.
func (t *TDigest) insertRecent(c Centroid) {
	i := t.sorted + sort.Search(t.recent, func(i int) bool { return t.mean(t.sorted+i) > c.Mean })
	for t.recent++; i < t.state.Centroids; { // each page passes its last centroid to the next
		page := t.edit(uint64(i) * centroidBytes)
		n := min(len(page)/centroidBytes, t.state.Centroids-i)
		last := centroidAt(page[(n-1)*centroidBytes:])
		copy(page[centroidBytes:n*centroidBytes], page)
		t.put(i, c)
		i, c = i+n, last
	}
}

// Quantiles replaces each fraction with its Distribution.Quantile. It avoids a copy of the centroids if it can.
func (t *TDigest) Quantiles(fractions []float64) {
	var d *Distribution
	inPlace := t.state.Centroids >= 2 && t.sorted+t.recent == t.state.Centroids && len(fractions) < t.state.Centroids
	if inPlace {
		d = distributions.Get().(*Distribution)
		d.min, d.max, d.total = t.state.Min, t.state.Max, t.state.Weight
	} else {
		d = t.Distribution()
	}
	defer d.Release()
	for i, q := range fractions {
		if inPlace {
			low, high, before := t.neighbors(float64(q * d.total))
			d.Centroids, d.ranks = append(d.Centroids[:0], low, high), append(d.ranks[:0], before, before+low.Weight)
		}
		fractions[i] = d.Quantile(q)
	}
}

// neighbors returns the two centroids whose centers enclose a rank, or else the first or last two, and the weight before them.
func (t *TDigest) neighbors(rank float64) (low, high Centroid, before float64) {
	i, j, weight := t.seek(rank)
	for end := t.state.Centroids; (i < t.sorted || j < end) && (low.Weight == 0 || weight-high.Weight+high.Weight/2 <= rank); {
		low = high
		if j == end || i < t.sorted && t.mean(i) <= t.mean(j) {
			high, i = t.centroid(i), i+1
		} else {
			high, j = t.centroid(j), j+1
		}
		weight += high.Weight
	}
	return low, high, weight - high.Weight - low.Weight
}

// seek returns positions in both runs shortly before the neighbors of a rank, and the weight that precedes them.
func (t *TDigest) seek(rank float64) (i, j int, weight float64) {
	// The recent centroids add at most t.recent to a rank, which leaves few strides to examine. The last sorted centroid is
	// excluded, because it may have no successor.
	ranks := t.ranks[:max(t.sorted-2, 0)/rankStride]
	from, to := max(sort.SearchFloat64s(ranks, rank-float64(t.recent))-2, 0), sort.SearchFloat64s(ranks, rank)
	for j = t.sorted; from < to; {
		middle := (from + to) / 2
		c := t.centroid((middle + 1) * rankStride)
		lower := sort.Search(t.recent, func(k int) bool { return t.mean(t.sorted+k) >= c.Mean })
		if before := ranks[middle] + float64(lower); before+c.Weight/2 <= rank {
			from, i, j, weight = middle+1, (middle+1)*rankStride, t.sorted+lower, before
		} else {
			to = middle
		}
	}
	return i, j, weight
}
