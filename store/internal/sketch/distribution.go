package sketch

import (
	"math"
	"sort"
)

// Distribution answers questions about a t-digest. A centroid of weight 1 is an exact observation. Elsewhere the distribution
// is linear between the centers of neighboring centroids. All answers about an empty digest are NaN.
type Distribution struct {
	Centroids []Centroid // ascending

	min, max, total float64
	ranks           []float64  // the weight before each centroid; filled on demand
	unsorted        []Centroid // scratch
}

// Release recycles d.
func (d *Distribution) Release() { distributions.Put(d) }

// before returns the weight of the first i centroids.
func (d *Distribution) before(i int) float64 {
	if len(d.ranks) == 0 {
		d.ranks = append(d.ranks, 0)
		for j, c := range d.Centroids {
			d.ranks = append(d.ranks, d.ranks[j]+c.Weight)
		}
	}
	return d.ranks[i]
}

// center returns the rank of the middle of centroid i.
func (d *Distribution) center(i int) float64 { return d.before(i) + d.Centroids[i].Weight/2 }

// exact returns the ranks on each side of c's center over which the value is known to be its mean.
func (c Centroid) exact() float64 {
	if c.Weight == 1 {
		return 0.5
	}
	return 0
}

// Quantile returns the value below which the fraction q of the observations lies.
func (d *Distribution) Quantile(q float64) float64 {
	n, rank := len(d.Centroids), float64(q*d.total)
	switch {
	case n == 0:
		return math.NaN()
	case n == 1:
		return d.Centroids[0].Mean
	case rank < 1:
		return d.min
	case rank >= d.total-1 && (rank > d.total-1 || d.Centroids[n-1].Weight > 1):
		return d.max
	}
	i := sort.Search(n, func(i int) bool { return d.center(i) > rank })
	switch first, last := d.Centroids[0], d.Centroids[n-1]; i {
	case 0:
		return d.min + float64((rank-1)/(first.Weight/2-1)*(first.Mean-d.min))
	case n:
		return d.max - float64((d.total-rank-1)/(last.Weight/2-1)*(d.max-last.Mean))
	}
	low, high := d.Centroids[i-1], d.Centroids[i]
	fromLow, toHigh := rank-d.center(i-1)-low.exact(), d.center(i)-rank-high.exact()
	switch {
	case fromLow < 0:
		return low.Mean
	case toHigh <= 0:
		return high.Mean
	}
	return min(max((float64(low.Mean*toHigh)+float64(high.Mean*fromLow))/(toHigh+fromLow), low.Mean), high.Mean)
}

// CDF returns the fraction of the observations below x, plus half of those equal to x.
func (d *Distribution) CDF(x float64) float64 {
	n := len(d.Centroids)
	switch {
	case n == 0:
		return math.NaN()
	case x < d.min:
		return 0
	case x > d.max:
		return 1
	case n == 1:
		return 0.5
	}
	from := sort.Search(n, func(i int) bool { return d.Centroids[i].Mean >= x })
	to := sort.Search(n, func(i int) bool { return d.Centroids[i].Mean > x })
	switch first, last := d.Centroids[0], d.Centroids[n-1]; {
	case to == 0 && x == d.min:
		return 0.5 / d.total
	case to == 0:
		return (1 + float64((x-d.min)/(first.Mean-d.min)*(first.Weight/2-1))) / d.total
	case from == n && x != d.max:
		return 1 - (1+float64((d.max-x)/(d.max-last.Mean)*(last.Weight/2-1)))/d.total
	case from == n || from == n-1 && to == n:
		return 1 - 0.5/d.total
	case from < to:
		return (d.before(from) + d.before(to)) / 2 / d.total
	}
	low, high := d.Centroids[from-1], d.Centroids[from]
	start, end := d.center(from-1)+low.exact(), d.center(from)-high.exact()
	if start == end {
		return start / d.total
	}
	return (start + (end-start)*(x-low.Mean)/(high.Mean-low.Mean)) / d.total
}

// TrimmedMean returns the mean of the observations between two quantiles.
func (d *Distribution) TrimmedMean(low, high float64) float64 {
	if len(d.Centroids) == 1 {
		return d.Centroids[0].Mean
	}
	from, to := math.Floor(d.total*low), math.Ceil(d.total*high)
	var sum, count float64
	for i, c := range d.Centroids {
		// Redis does not subtract the part below the lower cut from the room below the upper one.
		if weight := min(d.before(i+1)-max(from, d.before(i)), to-d.before(i)); weight > 0 {
			sum, count = sum+float64(c.Mean*weight), count+weight
		}
	}
	return sum / count
}
