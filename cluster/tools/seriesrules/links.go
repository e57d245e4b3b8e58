package seriesrules

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// Links is what a client can learn about the rules of one series. The zero value has none.
type Links struct {
	Source    string
	HasSource bool
	Rules     []series.Rule // without open buckets
	// Latest is the open bucket of the source's rule, or else the newest sample. It is set only with HasSource.
	Latest    series.Sample
	HasLatest bool
}

// InfoCommand returns the command that lists the rules of a series.
func InfoCommand(key string) []string { return []string{"TS.INFO", key} }

// LatestCommand returns the command that reads the open bucket of a destination.
func LatestCommand(key string) []string { return []string{"TS.GET", key, "LATEST"} }

// ParseLinks reads the RESP2 replies to InfoCommand and LatestCommand. An error reply stands for a key that is not a series.
func ParseLinks(info, latest resp.Value) (l Links) {
	for fields := info.Elems; len(fields) >= 2; fields = fields[2:] {
		switch name, v := fields[0].Text(), fields[1]; {
		case name == "sourceKey" && !v.IsNull():
			l.Source, l.HasSource = v.Text(), true
		case name == "rules":
			for _, rule := range v.Elems {
				if r, ok := parseRule(rule.Elems); ok {
					l.Rules = append(l.Rules, r)
				}
			}
		}
	}
	if l.HasSource && len(latest.Elems) == 2 {
		number, err := strconv.ParseFloat(latest.Elems[1].Text(), 64)
		if err != nil { // such as -nan
			number = math.NaN()
		}
		l.Latest, l.HasLatest = series.Sample{Time: latest.Elems[0].Int, Value: number}, true
	}
	return l
}

func parseRule(fields []resp.Value) (r series.Rule, ok bool) {
	const destination, duration, aggregator, alignment = 0, 1, 2, 3
	if len(fields) <= alignment {
		return r, false
	}
	r = series.Rule{Destination: fields[destination].Text(), Open: series.NoBucket}
	r.Duration, r.Alignment = fields[duration].Int, fields[alignment].Int
	for a := series.Min; a <= series.CountAll; a++ {
		if strings.EqualFold(a.String(), fields[aggregator].Text()) {
			r.Aggregator = a
		}
	}
	return r, r.Aggregator != series.NoAggregator && r.Duration > 0 && r.Alignment >= 0
}

// Named returns the rules that the links of a key name.
func (l *Links) Named(db int, key string) (rules []Rule) {
	if l.HasSource {
		rules = append(rules, Rule{db, l.Source, key})
	}
	for i := range l.Rules {
		rules = append(rules, Rule{db, key, l.Rules[i].Destination})
	}
	return rules
}

// SameRules reports whether both have the same rules, in any order.
func (l *Links) SameRules(other *Links) bool {
	differs := slices.ContainsFunc(l.Rules, func(r series.Rule) bool { return !slices.Contains(other.Rules, r) })
	return l.HasSource == other.HasSource && l.Source == other.Source && len(l.Rules) == len(other.Rules) && !differs
}

// Contradicts reports whether LATEST on the source, which l has, proves that the target has another open bucket. LATEST shows only a
// part of that state, so the target's copy is kept in case of doubt.
func (l *Links) Contradicts(target *Links) bool {
	if target.HasLatest && l.showsResult(target.Latest, true) {
		return false
	} else if !l.HasLatest {
		return target.HasLatest
	}
	// Redis also shows a bucket in which the aggregator has seen nothing. Its value is the aggregator's initial or previous one.
	shown := l.Latest.Value
	isInitial := shown == 0 || math.IsNaN(shown) || math.Abs(shown) >= math.MaxFloat64*(1-tolerance)
	isPrevious := target.HasLatest && near(target.Latest.Value, shown)
	lacksBucket := !target.HasLatest || target.Latest.Time < l.Latest.Time
	return !lacksBucket || !isInitial && !isPrevious
}

// tolerance covers the digits that an old module does not print.
const tolerance = 1e-13

func near(own, shown float64) bool {
	return own == shown || math.IsNaN(own) && math.IsNaN(shown) || math.Abs(own-shown) <= tolerance*math.Abs(own)
}

// shows reports whether x is Latest.
func (l *Links) shows(x series.Sample) bool {
	return l.HasLatest && x.Time == l.Latest.Time && near(x.Value, l.Latest.Value)
}

// showsResult is shows for the result of an aggregator. Rounding can give Redis a negative variance of equal samples, whose root is NaN.
func (l *Links) showsResult(x series.Sample, mayBeVariance bool) bool {
	flat := mayBeVariance && x.Value == 0 && !(l.Latest.Value > 0)
	return l.shows(x) || flat && l.HasLatest && x.Time == l.Latest.Time
}

// Copy is a series without rules, and its links at the same moment.
type Copy struct {
	Series *series.Series
	Links  Links
}

// Rebuild gives the series of a family their rules and open buckets. It returns the destinations whose open bucket stays inexact.
func Rebuild(family map[string]*Copy) (inexact []string) {
	for key, c := range family {
		s := c.Series
		s.Key, s.Source, s.HasSource, s.Rules = key, c.Links.Source, c.Links.HasSource, slices.Clone(c.Links.Rules)
		for i, r := range s.Rules {
			destination := family[r.Destination]
			if destination == nil {
				continue
			}
			var exact bool
			s.Rules[i], exact = reopen(s, r, destination)
			if !exact {
				inexact = append(inexact, r.Destination)
			}
		}
	}
	return inexact
}

// maxTriedSamples bounds the search for the first sample that a new rule has seen.
const maxTriedSamples = 1 << 20

// reopen returns r with the open bucket that the destination shows. A rule aggregates only the samples since its creation, so the
// bucket may have seen any number of the newest ones.
func reopen(s *series.Series, r series.Rule, destination *Copy) (_ series.Rule, exact bool) {
	shown := &destination.Links
	matches := func(r series.Rule) bool {
		x, exists := r.Latest()
		return exists && shown.showsResult(x, r.Aggregator >= series.StdP && r.Aggregator <= series.VarS)
	}
	last, _ := s.Last()
	start, latest := r.Start(last.Time), shown.Latest
	samples := samplesFrom(s, start)
	whole := aggregate(r, samples)
	isOpen := shown.HasLatest && latest.Time == whole.Open
	switch stored, exists := destination.Series.Last(); {
	case !isOpen && (exists && shown.shows(stored) || !exists && !shown.HasLatest):
		return r, true // the rule has seen no sample yet
	case !whole.HasSamples():
		// Redis shows an arbitrary value for such a bucket. It tells nothing about the samples that the retention period has removed.
		return whole, start >= s.Horizon() || len(samples) > 0 && samples[0].Time <= start
	case !isOpen:
		return whole, false
	case matches(whole):
		return whole, true
	}
	for first, tried := 1, 0; first < len(samples) && tried < maxTriedSamples; first++ {
		if part := aggregate(r, samples[first:]); part.HasSamples() && matches(part) {
			return part, true
		}
		tried += len(samples) - first
	}
	counts := r.Aggregator == series.Count || r.Aggregator == series.CountNaN || r.Aggregator == series.CountAll
	if counts && latest.Value == 0 { // the samples that it would count preceded the rule
		return r, true
	}
	// A rule that is newer than the last number has seen only NaN, and then the value may be arbitrary.
	if math.IsNaN(last.Value) && !counts {
		return whole, false
	}
	// The retention period may have removed samples. The result so far is the whole state of some aggregators.
	result := r
	if slices.Contains([]series.Aggregator{series.Min, series.Max, series.Sum, series.First, series.Last}, r.Aggregator) {
		result = aggregate(r, []series.Sample{{Time: last.Time, Value: latest.Value}})
	} else if r.Aggregator == series.Count || r.Aggregator == series.CountAll {
		result = whole.Exchange(storedCount(latest.Value), true)
	}
	if matches(result) {
		return result, true
	}
	return whole, false
}

// storedCount is the series.Fields of a rule that counts.
type storedCount float64

func (storedCount) Int(*int64)         {}
func (n storedCount) Float(f *float64) { *f = float64(n) }

// samplesFrom returns the samples since a time, after the last earlier number, which a time-weighted average uses.
func samplesFrom(s *series.Series, start int64) (samples []series.Sample) {
	chunks := s.Chunks()
	first := max(slices.IndexFunc(chunks, func(c series.Chunk) bool { return c.Time >= start })-1, 0)
	for i := first; i < len(chunks); i++ {
		samples = chunks[i].AppendSamples(samples)
	}
	for i, x := range slices.Backward(samples) {
		if x.Time < start && !math.IsNaN(x.Value) {
			return samples[i:]
		}
	}
	return samples
}

// noDestinations discards the closed buckets.
type noDestinations struct{}

func (noDestinations) Edit(*series.Rule, bool) *series.Series { return nil }

// aggregate returns r after it has seen samples, whose times ascend.
func aggregate(r series.Rule, samples []series.Sample) series.Rule {
	s, _ := value.NewSeries("", series.DefaultSettings())
	s.Rules = []series.Rule{r}
	for _, x := range samples {
		_ = s.Add(x, series.KeepLast, noDestinations{}) // the default settings refuse no newer sample
	}
	return s.Rules[0]
}
