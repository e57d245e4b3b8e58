package series

import "math"

// Partial is the state of one aggregator over values in any order, so that several nodes can each take some of them. It does not suit
// First, Last and TimeWeighted. The zero value has seen none.
type Partial struct {
	// Count is the number of values that the aggregator has seen.
	Count int64
	// State has the two extremes, or else the sum and either the sum of squares or the scaled sum.
	State [2]float64
}

func (a Aggregator) usesExtremes() bool { return a == Min || a == Max || a == Range }

// Add includes a value.
func (p *Partial) Add(a Aggregator, v float64) {
	if a != CountAll && math.IsNaN(v) != (a == CountNaN) {
		return
	}
	if a.usesExtremes() {
		p.Merge(a, Partial{1, [2]float64{v, v}})
		return
	}
	factor := v
	if a == Avg {
		factor = scale
	}
	p.Count++
	p.State[0] += v
	p.State[1] += float64(v * factor)
}

// Merge includes the values of other.
func (p *Partial) Merge(a Aggregator, other Partial) {
	switch {
	case other.Count == 0:
	case !a.usesExtremes():
		p.State[0] += other.State[0]
		p.State[1] += other.State[1]
	case p.Count == 0:
		p.State = other.State
	default:
		p.State = [2]float64{min(p.State[0], other.State[0]), max(p.State[1], other.State[1])}
	}
	p.Count += other.Count
}

// Value returns the result. Without values, it is 0 for counts, and otherwise NaN.
func (p *Partial) Value(a Aggregator) float64 {
	if a == Count || a == CountNaN || a == CountAll {
		return float64(p.Count)
	} else if p.Count == 0 {
		return math.NaN()
	}
	u := summary{count: p.Count, min: p.State[0], max: p.State[1], sum: p.State[0], squares: p.State[1], scaled: p.State[1]}
	return u.value(a)
}
