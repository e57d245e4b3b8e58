package series

import (
	"iter"
	"math"
	"slices"
)

// NoBucket is Rule.Open before the rule has seen a sample.
const NoBucket = -1

// Rule aggregates the samples of its series into another series. It writes a bucket when a later one opens.
type Rule struct {
	Destination string
	Buckets
	Aggregator Aggregator
	// Open is the start of the bucket that has not been written yet, or NoBucket.
	Open int64

	summary summary // of the open bucket, from its start if a sample precedes it
	// earlier is the last sample before the open bucket, until that bucket has one of its own. Only TimeWeighted has it.
	earlier    Sample
	hasEarlier bool
}

// Destinations gives rules their other series.
type Destinations interface {
	// Edit returns the destination of a rule for a change, or nil if the rule is not in force. closed says that a bucket has ended.
	Edit(r *Rule, closed bool) *Series
}

// Linked reports whether the series has either end of a rule.
func (s *Series) Linked() bool { return s.HasSource || len(s.Rules) > 0 }

// Links yields the keys at the other ends of the series' rules.
func (s *Series) Links() iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.HasSource && !yield(s.Source) {
			return
		}
		for i := range s.Rules {
			if !yield(s.Rules[i].Destination) {
				return
			}
		}
	}
}

// Unlink removes the series' ends of all rules.
func (s *Series) Unlink() { s.Source, s.HasSource, s.Rules = "", false, nil }

// RuleTo returns the rule that is in force from s to destination, or nil. Either series may be nil.
func (s *Series) RuleTo(destination *Series) *Rule {
	if s == nil || destination == nil || !destination.HasSource || destination.Source != s.Key {
		return nil
	}
	if i := slices.IndexFunc(s.Rules, func(r Rule) bool { return r.Destination == destination.Key }); i >= 0 {
		return &s.Rules[i]
	}
	return nil
}

// Latest returns the result of the open bucket so far.
func (r *Rule) Latest() (Sample, bool) {
	return Sample{r.Open, r.summary.value(r.Aggregator)}, r.Open != NoBucket && r.summary.has(r.Aggregator)
}

// advance takes a sample that is newer than all others.
func (r *Rule) advance(x Sample, d Destinations) {
	if start := r.Start(x.Time); start > r.Open {
		r.close(x, d)
		r.Open = start
	}
	r.include(x)
}

// close writes the open bucket, which next follows.
func (r *Rule) close(next Sample, d Destinations) {
	ended := r.summary
	r.summary = summary{}
	if r.Open == NoBucket || !ended.has(r.Aggregator) {
		return
	}
	if r.Aggregator == TimeWeighted {
		r.earlier, r.hasEarlier = ended.last, true
		if !math.IsNaN(next.Value) {
			ended.extendForward(next, r.end())
		}
	}
	if destination := d.Edit(r, true); destination != nil {
		_ = destination.put(Sample{r.Open, ended.value(r.Aggregator)}, KeepLast) // the destination's retention period may exclude it
	}
}

// end returns the time after the open bucket.
func (r *Rule) end() int64 {
	_, last := r.bounds(r.Open)
	return addClamped(last, 1)
}

func (r *Rule) include(x Sample) {
	r.summary.add(x)
	if r.hasEarlier && r.summary.count > 0 {
		r.summary.extendBack(r.earlier, r.Open)
		r.earlier, r.hasEarlier = Sample{}, false
	}
}

// reopen makes the bucket that has a time the open one, and computes it from the samples of s.
func (r *Rule) reopen(s *Series, time int64) {
	start, last := r.bounds(time)
	r.Open, r.summary = start, summary{}
	if r.Aggregator == TimeWeighted {
		r.earlier, r.hasEarlier = s.numberBefore(start)
	}
	for x := range s.between(start, last, false) {
		r.include(x)
	}
}

// rewrite computes a closed bucket again, and replaces or removes its result.
func (r *Rule) rewrite(s *Series, time int64, destination *Series) {
	bucket := *r
	bucket.reopen(s, time)
	if !bucket.summary.has(r.Aggregator) {
		destination.remove(bucket.Open, bucket.Open)
		return
	}
	if r.Aggregator == TimeWeighted {
		if later, found := s.numberAfter(bucket.end() - 1); found {
			bucket.summary.extendForward(later, bucket.end())
		}
	}
	_ = destination.put(Sample{bucket.Open, bucket.summary.value(r.Aggregator)}, KeepLast) // as in close
}

// revise follows a write to s at a time that is not its newest, or that it had already.
func (r *Rule) revise(s *Series, time int64, d Destinations) {
	if last, _ := s.Last(); time >= r.Start(last.Time) {
		r.reopen(s, last.Time)
	} else if destination := d.Edit(r, false); destination != nil {
		r.rewrite(s, time, destination)
	}
}

// deleted follows a deletion from s, whose newest time was newest before.
func (r *Rule) deleted(s *Series, from, to, newest int64, d Destinations) {
	destination, open := d.Edit(r, false), r.Start(newest)
	if from > to {
		return
	}
	if from < open && destination != nil {
		destination.remove(from, min(to, open-1))
		r.rewrite(s, from, destination)
		if to < open {
			r.rewrite(s, to, destination)
		}
	}
	if to < open {
		return
	}
	r.reopen(s, newest)
	if r.summary.count+r.summary.nans > 0 {
		return
	}
	// The previous bucket is open again, so its result is retracted. It stays if s no longer has the samples.
	r.Open = NoBucket
	if last, exists := s.Last(); exists && destination != nil && destination.has(r.Start(last.Time)) {
		r.reopen(s, last.Time)
		destination.remove(r.Open, r.Open)
	} else {
		r.earlier, r.hasEarlier = Sample{}, false
	}
}

func (s *Series) has(time int64) bool {
	for range s.between(time, time, false) {
		return true
	}
	return false
}
