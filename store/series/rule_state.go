package series

import "math"

// Fields reads or writes the items of a stored value, so that one function describes both directions. A writer leaves its
// argument unchanged.
type Fields interface {
	Int(n *int64)
	Float(f *float64)
}

func flag(f Fields, on bool) bool {
	var n int64
	if on {
		n = 1
	}
	f.Int(&n)
	return n != 0
}

// HasSamples reports whether the aggregator has seen a sample in the open bucket.
func (r *Rule) HasSamples() bool { return r.summary.has(r.Aggregator) }

// Exchange passes the state of the open bucket through f, in the layout of RDB files, and returns the rule with the result.
// hasSamples is the HasSamples of the stored rule.
func (r Rule) Exchange(f Fields, hasSamples bool) Rule {
	u := &r.summary
	if hasSamples && (r.Aggregator == Sum || r.Aggregator == Last) { // their layouts have no count
		u.count = 1
	}
	switch r.Aggregator {
	case Min, Max, Range:
		r.exchangeExtremes(f)
	case Sum:
		f.Float(&u.sum)
	case Last:
		f.Float(&u.last.Value)
	case First:
		f.Float(&u.first.Value)
		if flag(f, u.count == 0) {
			u.count = 0
		} else {
			u.count = 1
		}
	case Count, CountNaN, CountAll:
		count := u.value(r.Aggregator)
		f.Float(&count)
		*u = summary{count: countOf(count)}
		if r.Aggregator == CountNaN {
			u.count, u.nans = 0, u.count
		}
	case Avg:
		r.exchangeMean(f)
	case StdP, StdS, VarP, VarS:
		f.Float(&u.sum)
		f.Float(&u.squares)
		f.Int(&u.count)
	case TimeWeighted:
		r.exchangeArea(f)
	case NoAggregator:
	}
	if u.count <= 0 && u.nans == 0 {
		*u = summary{}
	}
	return r
}

func countOf(f float64) int64 {
	if f >= 0 && f <= 1<<53 {
		return int64(f)
	}
	return 0
}

// exchangeExtremes gives an extreme that the aggregator does not use the value that stands for none.
func (r *Rule) exchangeExtremes(f Fields) {
	u := &r.summary
	if u.count == 0 || r.Aggregator == Min {
		u.max = -math.MaxFloat64
	}
	if u.count == 0 || r.Aggregator == Max {
		u.min = math.MaxFloat64
	}
	f.Float(&u.max)
	f.Float(&u.min)
	if u.max == -math.MaxFloat64 && u.min == math.MaxFloat64 {
		u.count = 0
	} else {
		u.count = 1
	}
}

// exchangeMean passes the mean in place of a sum that has overflowed.
func (r *Rule) exchangeMean(f Fields) {
	u := &r.summary
	total, count, overflowed := u.sum, float64(u.count), math.IsInf(u.sum, 0)
	if overflowed {
		total = u.value(Avg)
	}
	f.Float(&total)
	f.Float(&count)
	u.count, u.sum, u.scaled = countOf(count), total, total*scale
	if flag(f, overflowed) {
		u.sum, u.scaled = math.Inf(1), u.scaled*count
	}
}

func (r *Rule) exchangeArea(f Fields) {
	u := &r.summary
	previous, start, end := u.last, max(r.Open, 0), int64(0)
	if r.hasEarlier {
		previous = r.earlier
	}
	if r.Open != NoBucket {
		end = r.end()
	}
	f.Float(&u.area)
	f.Int(&previous.Time)
	f.Float(&previous.Value)
	f.Int(&start)
	f.Int(&end)
	f.Int(&u.first.Time)
	f.Int(&u.last.Time)
	alone := flag(f, !r.hasEarlier)
	f.Int(&u.count)
	flag(f, false) // the direction, which only queries reverse
	u.last = previous
	if u.count <= 0 && !alone {
		r.earlier, r.hasEarlier = previous, true
	}
}
