package series

import (
	"math"
	"slices"
)

// bucketState is the part of a Reader that aggregates. "Behind" and "ahead" follow the order of the query.
type bucketState struct {
	weighted        bool // an aggregator is TimeWeighted
	needsNeighbours bool // a row depends on samples outside its bucket

	started, open bool
	start, last   int64 // the times of the open bucket, or of the one that was closed last
	summary       summary

	// behind and ahead are the nearest numbers outside that bucket. ahead is valid once it has been closed.
	behind, ahead neighbour

	gap     int64 // empty buckets that are still to be written
	gapTime int64 // a time in the next of them
	empties int64 // all empty buckets so far
}

type neighbour struct {
	Sample
	exists bool
}

// aggregate makes progress on the batch, which is empty only after the last one. It returns the number of samples that it took.
func (r *Reader) aggregate() (int, error) {
	b, q := &r.buckets, r.query
	if b.open {
		n := 0
		for ; n < len(r.batch) && r.batch[n].Time >= b.start && r.batch[n].Time <= b.last; n++ {
			b.summary.add(r.batch[n])
		}
		r.batch = r.batch[n:]
		if n == 0 {
			r.closeBucket()
		}
		return n + 1, nil
	}
	first, final := q.From, q.To
	if q.Reverse {
		first, final = final, first
	}
	next := final
	if len(r.batch) > 0 {
		next = r.batch[0].Time
	}
	if !b.started && b.needsNeighbours {
		r.findFirstNeighbours(first)
	}
	var err error
	if q.Empty {
		err = r.planGap(first, next)
	}
	b.started, b.open, r.ended = true, len(r.batch) > 0, len(r.batch) == 0
	b.start, b.last = q.bounds(next)
	return 1, err
}

// findFirstNeighbours looks for the numbers on both sides of the start of the query, or of its first sample.
func (r *Reader) findFirstNeighbours(first int64) {
	b := &r.buckets
	if len(r.batch) > 0 {
		first = r.batch[0].Time
	}
	if r.query.Reverse {
		b.behind = r.numberBeyond(first, false)
		b.ahead = r.numberAhead(addClamped(first, 1))
	} else {
		b.behind = r.numberBeyond(first, true)
		b.ahead = r.numberAhead(first - 1)
	}
}

// numberAhead returns the next selected number. If the batch has none, it looks beyond a time.
func (r *Reader) numberAhead(beyond int64) neighbour {
	if i := slices.IndexFunc(r.batch, func(x Sample) bool { return !math.IsNaN(x.Value) }); i >= 0 {
		return neighbour{r.batch[i], true}
	}
	return r.numberBeyond(beyond, r.query.Reverse)
}

// numberBeyond returns the nearest number before or after a time that the filter of values selects. Outside the query's times, it looks
// only at the first number, so that a short range does not decode a long series.
func (r *Reader) numberBeyond(time int64, before bool) neighbour {
	q := r.query
	for x := range r.Series.beyond(time, before) {
		switch {
		case math.IsNaN(x.Value):
		case !q.rejectsValue(x.Value):
			return neighbour{x, true}
		case x.Time < q.From || x.Time > q.To:
			return neighbour{}
		}
	}
	return neighbour{}
}

// planGap counts the empty buckets before the one that has the time next. At the end of the query, that one is empty too.
func (r *Reader) planGap(first, next int64) error {
	b, q := &r.buckets, r.query
	atEnd := len(r.batch) == 0
	// Only an interpolation gives a value to the buckets between the outermost samples and the ends of the range.
	interpolates := b.weighted && b.behind.exists && b.ahead.exists && q.From <= q.To
	if (!b.started || atEnd) && !interpolates {
		return nil
	}
	start, last := b.start, b.last
	if !b.started {
		start, last = q.bounds(first)
	}
	nextStart := q.Start(next)
	distance, step := nextStart-start, addClamped(last, 1)
	if q.Reverse {
		distance, step = start-nextStart, start-1
	}
	// The bucket at time 0 may be short, so the distance is rounded up. A larger number would only overflow.
	steps := min(distance/q.Duration+min(distance%q.Duration, 1), 2*MaxEmptyBuckets)
	b.gap, b.gapTime = steps-1, step
	if !b.started {
		b.gap, b.gapTime = steps, first
	}
	if atEnd {
		b.gap++
	}
	b.gap = min(max(b.gap, 0), r.left)
	if b.gap > MaxEmptyBuckets/int64(q.Width())-b.empties {
		return ErrTooManyBuckets
	}
	b.empties += b.gap
	return nil
}

func (r *Reader) writeGapRow() {
	b := &r.buckets
	start, last := r.query.bounds(b.gapTime)
	r.writeRow(&summary{}, start, last)
	b.gap, b.gapTime = b.gap-1, addClamped(last, 1)
	if r.query.Reverse {
		b.gapTime = start - 1
	}
}

func (r *Reader) closeBucket() {
	b, q := &r.buckets, r.query
	near := b.summary.last
	if q.Reverse {
		near = b.summary.first
	}
	if b.needsNeighbours && b.summary.count > 0 { // otherwise the number ahead is still the same
		b.ahead = r.numberAhead(near.Time)
	}
	if q.Empty || slices.ContainsFunc(q.Aggregators, b.summary.has) {
		r.writeRow(&b.summary, b.start, b.last)
	}
	if b.summary.count > 0 {
		b.behind = neighbour{near, true}
	}
	b.summary, b.open = summary{}, false
}

func (r *Reader) writeRow(u *summary, start, last int64) {
	r.left--
	if r.counting {
		return
	}
	q := r.query
	earlier, later := r.buckets.behind, r.buckets.ahead
	if q.Reverse {
		earlier, later = later, earlier
	}
	r.Times = append(r.Times, addClamped(start, q.Offset))
	for _, a := range q.Aggregators {
		value := u.value(a)
		switch {
		case a == TimeWeighted:
			value = weightedMean(*u, earlier, later, max(start, q.From), min(addClamped(last, 1), q.To))
		case a == Last && u.count == 0 && earlier.exists:
			value = earlier.Value
		}
		r.Values = append(r.Values, value)
	}
}

// weightedMean returns the mean of the line through the samples, over as much of the time from start to end as it covers.
func weightedMean(u summary, earlier, later neighbour, start, end int64) float64 {
	if u.count == 0 && earlier.exists && later.exists {
		return (interpolate(earlier.Sample, later.Sample, start).Value + interpolate(earlier.Sample, later.Sample, end).Value) / 2
	}
	if u.count > 0 && earlier.exists {
		u.extendBack(earlier.Sample, start)
	}
	if u.count > 0 && later.exists {
		u.extendForward(later.Sample, end)
	}
	return u.value(TimeWeighted)
}
