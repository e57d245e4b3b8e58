package series

import (
	"errors"
	"math"
	"slices"
)

// MaxEmptyBuckets bounds the values of the empty buckets in the result for one series, which no stored data bounds.
const MaxEmptyBuckets = 10_000_000

// ErrTooManyBuckets ends a query that exceeds MaxEmptyBuckets.
var ErrTooManyBuckets = errors.New("too many empty buckets")

// Query selects and aggregates the samples of a series. With Reverse, it has the same rows in the opposite order.
type Query struct {
	From, To int64
	Reverse  bool
	// Limit bounds the rows if it is positive.
	Limit int64
	// Times, if not nil, are the only times to select, in ascending order.
	Times []int64
	// ByValue selects only the values from MinValue to MaxValue.
	ByValue            bool
	MinValue, MaxValue float64

	// Aggregators, if there are any, turn each bucket into a row with one value for each.
	Aggregators []Aggregator
	Buckets
	// Offset is the distance of a row's time from the start of its bucket.
	Offset int64
	// Empty adds rows for the buckets without samples that lie between others.
	Empty bool
}

// Width returns the number of values in a row.
func (q *Query) Width() int { return max(len(q.Aggregators), 1) }

func (q *Query) rejectsValue(v float64) bool {
	return q.ByValue && !(v >= q.MinValue && v <= q.MaxValue)
}

func (q *Query) rejects(x Sample) bool {
	if q.rejectsValue(x.Value) {
		return true
	}
	_, listed := slices.BinarySearch(q.Times, x.Time)
	return q.Times != nil && !listed
}

// Reader computes the rows of a query in steps. The series must not change meanwhile.
type Reader struct {
	// Series may be replaced by a clone between steps.
	Series *Series
	// Times and Values are the rows of the last step.
	Times  []int64
	Values []float64

	query *Query
	left  int64 // rows that the limit allows
	ended bool
	// counting is set during a first pass that writes no row. It only checks MaxEmptyBuckets, so that a refused query builds no result.
	counting bool
	included neighbour // see Include

	scan     scan
	work     *workspace
	batch    []Sample // selected samples that are still to be processed
	extra    [1]Sample
	hasExtra bool // extra has not been in a batch yet

	buckets bucketState
}

// stepWork is about how many samples one step processes. A row counts as rowWork samples, because the caller formats it.
const (
	stepWork = 8 << 10
	rowWork  = 16
)

// Begin starts a query. Close must follow.
func (r *Reader) Begin(s *Series, q *Query) {
	r.work = getWorkspace()
	r.restart(s, q)
	r.counting = r.mayExceedEmptyBuckets()
}

// mayExceedEmptyBuckets compares the limit with all buckets between the samples, because no row lies outside them.
func (r *Reader) mayExceedEmptyBuckets() bool {
	q := r.query
	if !q.Empty || len(q.Aggregators) == 0 || len(r.Series.chunks) == 0 {
		return false
	}
	last, _ := r.Series.Last()
	span := min(q.To, max(last.Time, r.included.Time)) - max(q.From, r.Series.chunks[0].First.Time)
	return min(span/q.Duration, r.left) > MaxEmptyBuckets/int64(q.Width())-2
}

func (r *Reader) restart(s *Series, q *Query) {
	*r = Reader{Series: s, Times: r.Times[:0], Values: r.Values[:0], query: q, left: math.MaxInt64, work: r.work}
	if q.Limit > 0 {
		r.left = q.Limit
	}
	from, to := q.From, q.To
	if len(q.Times) > 0 {
		from, to = max(from, q.Times[0]), min(to, q.Times[len(q.Times)-1])
	}
	r.scan = s.newScan(from, to, q.Reverse)
	r.buckets.weighted = slices.Contains(q.Aggregators, TimeWeighted)
	r.buckets.needsNeighbours = r.buckets.weighted || q.Empty && slices.Contains(q.Aggregators, Last)
}

// Include adds a sample that the series does not store, if it is the newest. It must precede the first step.
func (r *Reader) Include(x Sample) {
	last, exists := r.Series.Last()
	inRange := x.Time >= r.query.From && x.Time <= r.query.To
	r.extra[0], r.hasExtra = x, inRange && (!exists || x.Time > last.Time)
	r.included = neighbour{x, true}
	r.counting = r.mayExceedEmptyBuckets()
}

// Close frees the memory of the query.
func (r *Reader) Close() {
	if r.work != nil {
		r.work.release()
	}
	r.work, r.batch, r.Series = nil, nil, nil
}

// Step replaces Times and Values by the next rows, and reports whether they are the last.
func (r *Reader) Step() (done bool, err error) {
	r.Times, r.Values = r.Times[:0], r.Values[:0]
	for work := 0; !r.done() && err == nil && work+rowWork*len(r.Times) < stepWork; {
		switch exhausted := r.scan.done() && !r.hasExtra; {
		case r.buckets.gap > 0 && r.counting:
			r.left -= r.buckets.gap
			r.buckets.gap = 0
		case r.buckets.gap > 0:
			r.writeGapRow()
		case len(r.batch) == 0 && !exhausted:
			work += r.refill()
		case len(r.query.Aggregators) > 0:
			var samples int
			samples, err = r.aggregate()
			work += samples
		case len(r.batch) == 0:
			r.ended = true
		default:
			n := int(min(int64(len(r.batch)), r.left, stepWork/rowWork))
			r.writeSamples(n)
		}
	}
	if r.counting && r.done() && err == nil {
		r.endCounting()
	}
	return r.done(), err
}

// writeSamples turns the first n samples of the batch into rows.
func (r *Reader) writeSamples(n int) {
	times, values := r.Times, r.Values
	for _, x := range r.batch[:n] {
		times, values = append(times, x.Time), append(values, x.Value)
	}
	r.Times, r.Values, r.batch, r.left = times, values, r.batch[n:], r.left-int64(n)
}

func (r *Reader) endCounting() {
	included := r.included
	r.restart(r.Series, r.query)
	if included.exists {
		r.Include(included.Sample)
	}
	r.counting = false
}

func (r *Reader) done() bool { return r.left == 0 || r.ended && r.buckets.gap == 0 }

// refill fetches the next batch, and returns the number of samples that it has decoded.
func (r *Reader) refill() (decoded int) {
	q := r.query
	if r.hasExtra && (q.Reverse || r.scan.done()) {
		r.batch, r.hasExtra = r.extra[:], false
	} else {
		r.batch = r.scan.next(r.Series, r.work)
		decoded = len(r.work.samples)
	}
	if q.ByValue || q.Times != nil {
		r.batch = slices.DeleteFunc(r.batch, q.rejects)
	}
	return decoded
}
