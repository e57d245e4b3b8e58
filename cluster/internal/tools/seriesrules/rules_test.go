package seriesrules

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/tools/follow/replay"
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
	for _, line := range []string{"DEL x b", "SET c 1", "TS.DELETERULE c b", "RENAME x b", "MOVE c 1"} {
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

func TestEmptyBucketOfRedisMatchesNone(t *testing.T) {
	empty := Links{Latest: series.Sample{Time: 10}, HasLatest: true}
	require.True(t, empty.SameLatest(&Links{}))
	require.False(t, empty.SameLatest(&Links{Latest: series.Sample{Time: 10, Value: 1}, HasLatest: true}))
	require.False(t, new(Links).SameLatest(&empty))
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
