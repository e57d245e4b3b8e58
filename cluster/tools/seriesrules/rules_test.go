package seriesrules

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

func TestGraphFollowsCommands(t *testing.T) {
	var g Graph
	run := func(lines ...string) []Rule {
		for _, line := range lines {
			g.Apply(g.ChangeOf(0, strings.Fields(line)))
		}
		return g.All()
	}
	require.Equal(t, []Rule{{0, "t", "b"}, {0, "t", "c"}}, run("TS.CREATERULE s a", "TS.CREATERULE s b", "RENAME a c", "RENAME s t", "RENAME t t"))
	require.Len(t, g.Family(replay.Key{Name: "b"}), 3)
	require.Equal(t, []Rule{{0, "c", "b"}}, run("RENAME t c"))
	require.Equal(t, []Rule{{0, "c", "b"}}, run("COPY c x", "TS.ADD c 1 1", "DEL x", "SWAPDB 0 1"))
	for _, line := range []string{"DEL x b", "SET c 1", "MSET x 1 b 1", "TS.DELETERULE c b", "RENAME x b", "MOVE c 1"} {
		require.Empty(t, run("TS.CREATERULE c b", line), line)
	}
}

func TestRefusalNamesAGroupThatHelps(t *testing.T) {
	for advice, rules := range map[string][]Rule{
		"ADD temp temp: on":          {{0, "temp:1", "temp:1:avg"}, {0, "temp:2", "temp:2:avg"}, {0, "{x}a", "{x}b"}},
		"ADD hourly hourly: raw: on": {{0, "raw:7", "hourly:7"}},
		"ADD a a: b: on":             {{0, "a:1", "a:2"}, {0, "a:{x}", "b:{x}"}},
		"Give both series of each":   {{0, "temp1", "temp1avg"}},
		"Give both":                  {{0, " a", " b"}},
	} {
		require.Contains(t, Check(rules, nil).Advice, advice)
	}
	require.Nil(t, Check([]Rule{{0, "a", "{a}b"}}, nil))
}

// linkedPair is the Destinations of a series with one rule.
type linkedPair struct{ source, destination *series.Series }

func (p linkedPair) Edit(*series.Rule, bool) *series.Series { return p.destination }

func newPair() (p linkedPair) {
	p.source, _ = value.NewSeries("s", series.DefaultSettings())
	p.destination, _ = value.NewSeries("d", series.DefaultSettings())
	return p
}

// rebuild replaces the pair's rule with the one that a client's view of it yields.
func (p linkedPair) rebuild() (inexact []string) {
	r := p.source.Rules[0]
	shown := Links{Source: "s", HasSource: true}
	shown.Latest, shown.HasLatest = r.Latest()
	if !shown.HasLatest {
		shown.Latest, shown.HasLatest = p.destination.Last()
	}
	listed := series.Rule{Destination: "d", Buckets: r.Buckets, Aggregator: r.Aggregator, Open: series.NoBucket}
	return Rebuild(map[string]*Copy{"s": {p.source, Links{Rules: []series.Rule{listed}}}, "d": {p.destination, shown}})
}

func TestRebuiltRulesCloseTheSameBuckets(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, aggregator := range []series.Aggregator{series.Min, series.Sum, series.Avg, series.Count, series.First, series.VarP, series.TimeWeighted} {
		for range 200 {
			kept, rebuilt := newPair(), newPair()
			created, copied := rng.IntN(20), 20+rng.IntN(3)
			for i := range 40 {
				x := series.Sample{Time: int64(3*i + rng.IntN(3)), Value: rng.Float64()}
				for _, p := range []linkedPair{kept, rebuilt} {
					if i == created {
						p.source.Rules = []series.Rule{{Destination: "d", Buckets: series.Buckets{Duration: 25}, Aggregator: aggregator, Open: series.NoBucket}}
					}
					require.NoError(t, p.source.Add(x, series.KeepLast, p))
				}
				if i == copied {
					require.Empty(t, rebuilt.rebuild())
				}
			}
			require.Equal(t, samplesFrom(kept.destination, 0), samplesFrom(rebuilt.destination, 0), aggregator)
		}
	}
}

// redisLatest returns what LATEST shows in Redis, which includes a bucket in which the aggregator has seen nothing.
func redisLatest(r series.Rule, previous float64) series.Sample {
	x, exists := r.Latest()
	isRoot := r.Aggregator == series.StdP || r.Aggregator == series.StdS
	arbitrary := map[series.Aggregator]float64{series.Min: math.MaxFloat64, series.Max: -math.MaxFloat64, series.Last: previous}
	if value, has := arbitrary[r.Aggregator]; has && !exists {
		x.Value = value
	} else if isRoot && x.Value == 0 {
		x.Value = math.NaN()
	}
	return x
}

func TestFlatAndNaNBucketsAreRebuiltExactly(t *testing.T) {
	const flat = 20.25
	nan := math.NaN()
	for aggregator := series.Min; aggregator <= series.CountAll; aggregator++ {
		for _, open := range [][]float64{{flat, flat, flat}, {nan, nan}, {flat, nan}, {}} {
			for _, later := range [][]float64{{}, {30}} {
				kept, rebuilt := newPair(), newPair()
				listed := series.Rule{Destination: "d", Buckets: series.Buckets{Duration: 10}, Aggregator: aggregator, Open: series.NoBucket}
				add := func(start int64, values ...float64) {
					for i, v := range values {
						for _, p := range []linkedPair{kept, rebuilt} {
							require.NoError(t, p.source.Add(series.Sample{Time: start + int64(i), Value: v}, series.Block, p))
						}
					}
				}
				kept.source.Rules = []series.Rule{listed}
				rebuilt.source.Rules = []series.Rule{listed}
				if len(open) > 0 {
					add(0, flat, flat)
				}
				add(10, open...)
				shown := Links{Source: "s", HasSource: true, Latest: redisLatest(kept.source.Rules[0], flat), HasLatest: len(open) > 0}
				own := Links{HasSource: true}
				own.Latest, own.HasLatest = kept.source.Rules[0].Latest()
				if !own.HasLatest {
					own.Latest, own.HasLatest = kept.destination.Last()
				}
				require.False(t, shown.Contradicts(&own), "an exact copy must stay: %v %v", aggregator, open)
				family := map[string]*Copy{"s": {rebuilt.source, Links{Rules: []series.Rule{listed}}}, "d": {rebuilt.destination, shown}}
				require.Empty(t, Rebuild(family), "%v %v", aggregator, open)
				add(15, later...)
				add(20, 1)
				require.Equal(t, samplesFrom(kept.destination, 0), samplesFrom(rebuilt.destination, 0), "%v %v %v", aggregator, open, later)
			}
		}
	}
}

func TestLatestContradictsAnotherBucket(t *testing.T) {
	source := Links{Latest: series.Sample{Time: 10, Value: 3}, HasLatest: true}
	require.True(t, source.Contradicts(&Links{}))
	require.True(t, source.Contradicts(&Links{Latest: series.Sample{Time: 10, Value: 1}, HasLatest: true}))
	require.True(t, new(Links).Contradicts(&source))
}

func TestNaNBucketThatRetentionHasCutIsReported(t *testing.T) {
	p := newPair()
	p.source.Retention = 1
	require.NoError(t, p.source.Add(series.Sample{Time: 9, Value: math.NaN()}, series.KeepLast, nil))
	rule := series.Rule{Destination: "d", Buckets: series.Buckets{Duration: 25}, Aggregator: series.Last, Open: series.NoBucket}
	p.source.Rules = []series.Rule{aggregate(rule, []series.Sample{{Time: 1, Value: 4}})}
	require.Equal(t, []string{"d"}, p.rebuild())
}

func TestBucketWithoutItsSamples(t *testing.T) {
	for aggregator, inexact := range map[series.Aggregator][]string{series.Sum: nil, series.Count: nil, series.Avg: {"d"}} {
		p := newPair()
		rule := series.Rule{Destination: "d", Buckets: series.Buckets{Duration: 25}, Aggregator: aggregator, Open: series.NoBucket}
		require.NoError(t, p.source.Add(series.Sample{Time: 2, Value: 1}, series.KeepLast, nil))
		p.source.Rules = []series.Rule{aggregate(rule, []series.Sample{{Time: 1, Value: 4}, {Time: 2, Value: 1}})}
		require.Equal(t, inexact, p.rebuild())
	}
}
