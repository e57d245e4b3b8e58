package series

import "math"

// Aggregator reduces the samples of a bucket to one value. The numbers are those of RDB files.
type Aggregator uint8

// The aggregators. Only CountNaN and CountAll see samples whose value is NaN.
const (
	NoAggregator Aggregator = iota
	Min
	Max
	Sum
	Avg
	Count
	First
	Last
	Range
	StdP
	StdS
	VarP
	VarS
	TimeWeighted
	CountNaN
	CountAll
)

var aggregatorNames = []string{
	"", "min", "max", "sum", "avg", "count", "first", "last", "range", "std.p", "std.s", "var.p", "var.s", "twa", "countnan", "countall",
}

func (a Aggregator) String() string { return aggregatorNames[a] }

// ParseAggregator returns NoAggregator for an unknown name.
func ParseAggregator(name []byte) Aggregator { return Aggregator(indexFold(aggregatorNames, name)) }

// summary has what any aggregator needs of some samples. The zero value has none.
type summary struct {
	count, nans            int64 // count excludes nans
	sum, squares, min, max float64
	scaled                 float64 // sum times scale, which does not overflow
	// area is the integral of the lines between the samples from first to last.
	area        float64
	first, last Sample
}

const scale = 1.0 / (1 << 64)

// add includes a sample that is either newer or older than all others.
func (u *summary) add(x Sample) {
	v := x.Value
	switch {
	case math.IsNaN(v):
		u.nans++
		return
	case u.count == 0:
		u.first, u.last, u.min, u.max = x, x, v, v
	case x.Time >= u.last.Time:
		u.area += trapezoid(u.last, x)
		u.last = x
	default:
		u.area += trapezoid(x, u.first)
		u.first = x
	}
	u.count++
	u.sum += v
	u.scaled += float64(v * scale)
	u.squares += float64(v * v)
	if v < u.min {
		u.min = v
	}
	if v > u.max {
		u.max = v
	}
}

func trapezoid(from, to Sample) float64 {
	return float64((from.Value + to.Value) * float64(to.Time-from.Time) / 2)
}

// interpolate returns the point of the line through two samples at a time.
func interpolate(a, b Sample, time int64) Sample {
	return Sample{time, a.Value + float64(time-a.Time)*(b.Value-a.Value)/float64(b.Time-a.Time)}
}

// extendBack extends the area to the start of a bucket, toward an earlier sample. Only TimeWeighted is valid afterwards.
func (u *summary) extendBack(earlier Sample, start int64) {
	edge := interpolate(earlier, u.first, start)
	u.area += trapezoid(edge, u.first)
	u.first = edge
}

// extendForward is extendBack for the end of a bucket.
func (u *summary) extendForward(later Sample, end int64) {
	edge := interpolate(u.last, later, end)
	u.area += trapezoid(u.last, edge)
	u.last = edge
}

// has reports whether an aggregator sees any of the samples.
func (u *summary) has(a Aggregator) bool {
	return u.count > 0 && a != CountNaN || u.nans > 0 && (a == CountNaN || a == CountAll)
}

// value returns the result of an aggregator. Without samples, it is 0 for sums and counts, and otherwise NaN.
func (u *summary) value(a Aggregator) float64 {
	switch {
	case a == Sum:
		return u.sum
	case a == Count:
		return float64(u.count)
	case a == CountNaN:
		return float64(u.nans)
	case a == CountAll:
		return float64(u.count + u.nans)
	case u.count == 0:
		return math.NaN()
	case a == Min:
		return u.min
	case a == Max:
		return u.max
	case a == Range:
		return u.max - u.min
	case a == First:
		return u.first.Value
	case a == Last, a == TimeWeighted && u.first.Time == u.last.Time:
		return u.last.Value
	case a == TimeWeighted:
		return u.area / float64(u.last.Time-u.first.Time)
	case a == Avg && math.IsInf(u.sum, 0):
		return u.scaled / float64(u.count) / scale
	case a == Avg:
		return u.sum / float64(u.count)
	case a == StdP, a == StdS:
		return math.Sqrt(u.variance(a == StdS))
	}
	return u.variance(a == VarS)
}

// variance uses the sums of the values and of their squares, because files have only those for an open bucket.
func (u *summary) variance(ofSample bool) float64 {
	n := float64(u.count)
	mean := u.sum / n
	population := max((u.squares-2*u.sum*u.sum/n+float64(mean*mean*n))/n, 0)
	switch {
	case u.count == 1:
		return 0
	case ofSample:
		return population * n / (n - 1)
	}
	return population
}

// Buckets divides time into periods of Duration, one of which starts at Alignment.
type Buckets struct {
	Duration, Alignment int64
}

// bounds returns the first and the last time of the bucket that has a time. They are clamped to the valid times.
func (b Buckets) bounds(time int64) (start, last int64) {
	offset := (time - b.Alignment) % b.Duration
	if offset < 0 {
		offset += b.Duration
	}
	return max(time-offset, 0), addClamped(time, b.Duration-1-offset)
}

// Start returns the first time of the bucket that has a time.
func (b Buckets) Start(time int64) int64 {
	start, _ := b.bounds(time)
	return start
}

// addClamped adds two numbers that are not negative.
func addClamped(a, b int64) int64 { return min(a, math.MaxInt64-b) + b }
