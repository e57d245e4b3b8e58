package series

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// heap gives blocks of exactly the size asked for, full of ones.
type heap struct{}

func (heap) Alloc(n int) []byte { return slices.Repeat([]byte{0xff}, n) }
func (heap) Free([]byte)        {}
func (heap) Shared([]byte) bool { return false }

func newSeries(chunkBytes int64) *Series {
	s := new(Series)
	s.Init(heap{}, Settings{ChunkBytes: chunkBytes, Policy: KeepLast})
	return s
}

type destinations map[string]*Series

func (d destinations) Edit(r *Rule, _ bool) *Series { return d[r.Destination] }

// model is a series without chunks.
type model map[int64]float64

func (m model) samples() (all []Sample) {
	for _, time := range slices.Sorted(maps.Keys(m)) {
		all = append(all, Sample{time, m[time]})
	}
	return all
}

// aggregate computes one bucket, from start to just before end, by the definitions.
func aggregate(all []Sample, a Aggregator, start, end, from, to int64) (result float64, exists bool) {
	var values []float64
	var numbers, inside []Sample
	nans := 0
	for _, x := range all {
		within := x.Time >= max(start, from) && x.Time < end && x.Time <= to
		switch {
		case !math.IsNaN(x.Value) && within:
			numbers, inside, values = append(numbers, x), append(inside, x), append(values, x.Value)
		case !math.IsNaN(x.Value):
			numbers = append(numbers, x)
		case within:
			nans++
		}
	}
	n, sum, spread := float64(len(values)), 0.0, 0.0
	for _, v := range values {
		sum += v
	}
	for _, v := range values {
		spread += (v - sum/n) * (v - sum/n)
	}
	switch {
	case a == CountNaN:
		return float64(nans), nans > 0
	case a == CountAll:
		return n + float64(nans), len(values)+nans > 0
	case n == 0:
		return 0, false
	case a == TimeWeighted:
		return meanOfLine(numbers, inside[0].Value, max(start, from), min(end, to)), true
	}
	return map[Aggregator]float64{
		Min: slices.Min(values), Max: slices.Max(values), Range: slices.Max(values) - slices.Min(values), Sum: sum, Avg: sum / n, Count: n,
		First: values[0], Last: values[len(values)-1], VarP: spread / n, VarS: spread / max(n-1, 1),
		StdP: math.Sqrt(spread / n), StdS: math.Sqrt(spread / max(n-1, 1)),
	}[a], true
}

// meanOfLine integrates millisecond by millisecond.
func meanOfLine(numbers []Sample, alone float64, start, end int64) float64 {
	var area, length float64
	for i := 1; i < len(numbers); i++ {
		a, b := numbers[i-1], numbers[i]
		for time := max(a.Time, start); time < min(b.Time, end); time++ {
			area += a.Value + (b.Value-a.Value)*(float64(time-a.Time)+0.5)/float64(b.Time-a.Time)
			length++
		}
	}
	if length == 0 {
		return alone
	}
	return area / length
}

func (m model) buckets(a Aggregator, b Buckets, from, to int64) (rows []Sample) {
	all := m.samples()
	for start := b.Alignment%b.Duration - b.Duration; len(all) > 0 && start <= all[len(all)-1].Time; start += b.Duration {
		if value, exists := aggregate(all, a, max(start, 0), start+b.Duration, from, to); exists {
			rows = append(rows, Sample{max(start, 0), value})
		}
	}
	return rows
}

func run(t *testing.T, s *Series, q Query) (rows []Sample) {
	var r Reader
	r.Begin(s, &q)
	defer r.Close()
	for done := false; !done; {
		var err error
		done, err = r.Step()
		require.NoError(t, err)
		for i, time := range r.Times {
			rows = append(rows, Sample{time, r.Values[i*q.Width()]})
		}
	}
	return rows
}

func requireRows(t *testing.T, want, got []Sample, context ...any) {
	t.Helper()
	same := func(a, b Sample) bool {
		return a.Time == b.Time && (math.Abs(a.Value-b.Value) < 1e-5 || math.IsNaN(a.Value) && math.IsNaN(b.Value))
	}
	require.True(t, slices.EqualFunc(want, got, same), "%+v\nwant %v\n got %v", context, want, got)
}

// mutate makes a random write to a series and its model.
func mutate(t *testing.T, r *rand.Rand, s *Series, m model, d Destinations, now *int64) {
	*now += r.Int64N(9)
	x := Sample{*now, []float64{7, float64(r.IntN(50)), r.NormFloat64() * 20, 0.5, math.NaN()}[r.IntN(5)]}
	switch r.IntN(12) {
	case 0:
		from := r.Int64N(*now + 1)
		to, before := from+r.Int64N(40), len(m)
		maps.DeleteFunc(m, func(time int64, _ float64) bool { return time >= from && time <= to })
		require.Equal(t, before-len(m), s.Delete(from, to, d))
		return
	case 1, 2:
		x.Time = r.Int64N(*now + 1)
	}
	if err := s.Add(x, KeepLast, d); err != nil {
		require.ErrorIs(t, err, ErrIgnored)
	}
	if _, exists := m[x.Time]; !exists || !math.IsNaN(x.Value) {
		m[x.Time] = x.Value
	}
}

func TestQueriesMatchTheModel(t *testing.T) {
	for seed := range uint64(20) {
		r, s, m, now := rand.New(rand.NewPCG(seed, 1)), newSeries(48<<(seed%4)), model{}, int64(0)
		s.Uncompressed = seed%5 == 0
		for range 150 {
			mutate(t, r, s, m, nil, &now)
			requireRows(t, m.samples(), slices.Collect(s.All()), seed)
			require.Len(t, m, s.Stored())

			q := Query{From: r.Int64N(now + 1), Buckets: Buckets{1 + r.Int64N(40), r.Int64N(99)}, Reverse: r.IntN(2) == 0}
			q.To, q.Aggregators = q.From+r.Int64N(300), []Aggregator{Aggregator(1 + r.IntN(int(CountAll)))}
			want := m.buckets(q.Aggregators[0], q.Buckets, q.From, q.To)
			if q.Reverse {
				slices.Reverse(want)
			}
			requireRows(t, want, run(t, s, q), seed, q)

			q.Empty, q.Reverse = true, false
			forward := run(t, s, q)
			for i := 1; i < len(forward); i++ {
				require.Equal(t, q.Start(forward[i].Time-1), forward[i-1].Time, "the buckets must be adjacent")
			}
			q.Reverse = true
			slices.Reverse(forward)
			requireRows(t, forward, run(t, s, q), seed, q)
		}
	}
}

func TestFilteredSamplesHaveNoWeight(t *testing.T) {
	for seed := range uint64(20) {
		r, s, m, now := rand.New(rand.NewPCG(seed, 5)), newSeries(48<<(seed%4)), model{}, int64(0)
		for range 100 {
			mutate(t, r, s, m, nil, &now)
			q := Query{From: r.Int64N(now + 1), Buckets: Buckets{1 + r.Int64N(40), r.Int64N(99)}, Reverse: r.IntN(2) == 0}
			q.To = q.From + r.Int64N(300)
			q.Aggregators = []Aggregator{TimeWeighted}
			q.ByValue = true
			q.MinValue, q.MaxValue = 0, 10
			selected := maps.Clone(m)
			earliest, latest := int64(math.MinInt64), int64(math.MaxInt64) // the nearest numbers outside the range
			for time, v := range m {
				if !math.IsNaN(v) && time < q.From {
					earliest = max(earliest, time)
				} else if !math.IsNaN(v) && time > q.To {
					latest = min(latest, time)
				}
			}
			maps.DeleteFunc(selected, func(time int64, v float64) bool { return v < 0 || v > 10 || time < earliest || time > latest })
			want := selected.buckets(TimeWeighted, q.Buckets, q.From, q.To)
			if q.Reverse {
				slices.Reverse(want)
			}
			requireRows(t, want, run(t, s, q), seed, q)
		}
	}
}

// fieldList writes a rule's state, or reads it once reading is set.
type fieldList struct {
	items   []uint64
	reading bool
}

func (f *fieldList) pass(n uint64) uint64 {
	if f.reading {
		n, f.items = f.items[0], f.items[1:]
	} else {
		f.items = append(f.items, n)
	}
	return n
}

func (f *fieldList) Int(n *int64)     { *n = int64(f.pass(uint64(*n))) }
func (f *fieldList) Float(x *float64) { *x = math.Float64frombits(f.pass(math.Float64bits(*x))) }

// reload returns the copy that a file would give.
func reload(t *testing.T, s *Series) *Series {
	loaded := newSeries(s.ChunkBytes)
	for i := range s.chunks {
		require.NoError(t, loaded.LoadPacked(s.chunks[i].AppendPacked(nil)))
	}
	for _, r := range s.Rules {
		var f fieldList
		r.Exchange(&f, r.HasSamples())
		f.reading = true
		empty := Rule{Destination: r.Destination, Buckets: r.Buckets, Aggregator: r.Aggregator, Open: r.Open}
		loaded.Rules = append(loaded.Rules, empty.Exchange(&f, r.HasSamples()))
	}
	return loaded
}

func packed(s *Series) (all []byte) {
	for i := range s.chunks {
		all = s.chunks[i].AppendPacked(all)
	}
	return all
}

// A copy that is saved and loaded after every write must stay identical, down to its bits.
func TestRulesMatchTheModelAndSurviveFiles(t *testing.T) {
	for seed := range uint64(4 * CountAll) {
		rule := Rule{Buckets: Buckets{25, int64(seed % 7)}, Aggregator: Aggregator(1 + seed%uint64(CountAll)), Open: NoBucket}
		s, d, m := newSeries(64), destinations{"": newSeries(64)}, model{}
		s.Rules = []Rule{rule}
		twin, twinD, twinM := reload(t, s), destinations{"": newSeries(64)}, model{}
		r, twinR := rand.New(rand.NewPCG(seed, 2)), rand.New(rand.NewPCG(seed, 2))
		var now, twinNow int64
		for range 200 {
			mutate(t, r, s, m, d, &now)
			mutate(t, twinR, twin, twinM, twinD, &twinNow)
			twin = reload(t, twin)
			require.Equal(t, packed(s), packed(twin))
			require.Equal(t, packed(d[""]), packed(twinD[""]), rule.Aggregator)
			if rule.Aggregator == TimeWeighted { // a late sample does not revise the neighbouring buckets
				continue
			}
			got := slices.Collect(d[""].All())
			if latest, exists := s.Rules[0].Latest(); exists {
				got = append(got, latest)
			}
			requireRows(t, m.buckets(rule.Aggregator, rule.Buckets, 0, math.MaxInt64), got, seed, rule.Aggregator)
		}
	}
}

func TestExtremeSamplesAreKept(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 3)), newSeries(4096)
	var want []Sample
	for time := int64(0); time >= 0 && len(want) < 5000; time += 1 + r.Int64N(1<<r.IntN(56)) {
		x := Sample{time, math.Float64frombits(r.Uint64() >> r.IntN(64) << r.IntN(64) &^ (1 << 62))}
		want = append(want, x)
		require.NoError(t, s.Add(x, Block, nil))
	}
	require.Equal(t, want, slices.Collect(reload(t, s).All()))
}

func TestRetentionFreesChunks(t *testing.T) {
	s := newSeries(48)
	s.Retention = 100
	for time := range int64(10_000) {
		require.NoError(t, s.Add(Sample{time, float64(time)}, Block, nil))
	}
	count, first := s.Retained()
	require.Equal(t, [2]int64{101, 9899}, [2]int64{int64(count), first})
	require.Less(t, s.Stored(), 300)
	require.ErrorIs(t, s.Add(Sample{9898, 1}, KeepLast, nil), ErrTooOld)
}

func TestEmptyBucketsAreBounded(t *testing.T) {
	s := newSeries(48)
	require.NoError(t, s.Add(Sample{0, 1}, Block, nil))
	require.NoError(t, s.Add(Sample{math.MaxInt64, 1}, Block, nil))
	for _, reverse := range []bool{false, true} {
		q := Query{To: math.MaxInt64, Aggregators: []Aggregator{TimeWeighted}, Buckets: Buckets{Duration: 1}, Empty: true, Reverse: reverse}
		var r Reader
		r.Begin(s, &q)
		_, err := r.Step()
		require.ErrorIs(t, err, ErrTooManyBuckets)
		q.Limit = 3
		require.Len(t, run(t, s, q), 3)
	}
}

func TestManySmallGapsAreRefusedBeforeTheFirstRow(t *testing.T) {
	const gap = 10_000
	s := newSeries(4096)
	for i := range int64(MaxEmptyBuckets/gap + 2) {
		require.NoError(t, s.Add(Sample{i * gap, 1}, Block, nil))
	}
	q := Query{To: math.MaxInt64, Aggregators: []Aggregator{Avg}, Buckets: Buckets{Duration: 1}, Empty: true}
	var r Reader
	r.Begin(s, &q)
	defer r.Close()
	var err error
	for err == nil {
		_, err = r.Step()
		require.Empty(t, r.Times)
	}
	require.ErrorIs(t, err, ErrTooManyBuckets)

	// The same range is accepted if a filter leaves few buckets between the selected samples.
	q.ByValue = true
	q.MinValue, q.MaxValue = 2, 2
	require.NoError(t, s.Add(Sample{1, 2}, Block, nil))
	require.NoError(t, s.Add(Sample{3, 2}, Block, nil))
	requireRows(t, []Sample{{1, 2}, {2, math.NaN()}, {3, 2}}, run(t, s, q))
}

func TestIndexFindsEachSelectedSeries(t *testing.T) {
	r, all := rand.New(rand.NewPCG(1, 4)), make([]*Series, 30)
	var x Index
	for i := range all {
		all[i] = &Series{Key: string(rune('A' + i))}
	}
	word := func() string { return string(rune('a' + r.IntN(3))) }
	for range 1000 {
		var labels []byte
		for range r.IntN(4) {
			labels = AppendLabel(labels, word(), word())
		}
		changed := all[r.IntN(len(all))]
		changed.Labels = Labels(labels)
		x.Add(changed)
		f := Filter{{Name: word(), Values: []string{word()}}}
		var want, got []string
		for _, s := range all {
			if f.Matches(s.Labels) {
				want = append(want, s.Key)
			}
		}
		for _, l := range x.Candidates(nil, f) {
			got = append(got, l.Key)
		}
		require.ElementsMatch(t, want, got)
	}
	for _, s := range all {
		x.Remove(s)
	}
	require.Zero(t, x.Bytes())
}

func FuzzLoadPacked(f *testing.F) {
	s := newSeries(4096)
	for i := range int64(40) {
		require.NoError(f, s.Add(Sample{i * i * i, math.Sqrt(float64(i))}, Block, nil))
	}
	f.Add(packed(s))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newSeries(4096)
		if s.LoadPacked(data) != nil {
			require.Zero(t, s.Stored())
			return
		}
		require.Len(t, slices.Collect(s.All()), s.Stored())
		require.Equal(t, packed(s), packed(reload(t, s)))
	})
}
