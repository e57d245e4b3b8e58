package series

import (
	"iter"
	"math"
	"slices"
)

// scan visits the samples between two times that the retention period does not hide, a chunk at a time.
type scan struct {
	from, to    int64
	first, end  int // the chunks that are left
	newestFirst bool
}

func (s *Series) newScan(from, to int64, newestFirst bool) scan {
	from = max(from, s.Horizon())
	if from > to {
		return scan{}
	}
	return scan{from: from, to: to, first: s.chunkEndingFrom(from), end: s.chunksStartingBy(to), newestFirst: newestFirst}
}

func (c *scan) done() bool { return c.first >= c.end }

// next returns the samples of one chunk in the scan's order. They are in w, and may be none. REQUIRES: not done.
func (c *scan) next(s *Series, w *workspace) []Sample {
	at := c.first
	if c.newestFirst {
		c.end--
		at = c.end
	} else {
		c.first++
	}
	w.samples = s.chunks[at].appendUntil(w.samples[:0], c.to)
	samples := w.samples[firstFrom(w.samples, c.from):firstAfter(w.samples, c.to)]
	if c.newestFirst {
		slices.Reverse(samples)
	}
	return samples
}

// between yields the samples of a scan.
func (s *Series) between(from, to int64, newestFirst bool) iter.Seq[Sample] {
	return func(yield func(Sample) bool) {
		w := getWorkspace()
		defer w.release()
		for c := s.newScan(from, to, newestFirst); !c.done(); {
			for _, x := range c.next(s, w) {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// All yields the samples within the retention period, oldest first.
func (s *Series) All() iter.Seq[Sample] { return s.between(0, math.MaxInt64, false) }

// beyond yields the samples before or after a time, nearest first.
func (s *Series) beyond(time int64, before bool) iter.Seq[Sample] {
	if before {
		return s.between(0, time-1, true)
	} else if time == math.MaxInt64 {
		return func(func(Sample) bool) {}
	}
	return s.between(time+1, math.MaxInt64, false)
}

// numberBefore returns the last sample before a time whose value is not NaN.
func (s *Series) numberBefore(time int64) (Sample, bool) { return firstNumber(s.beyond(time, true)) }

// numberAfter returns the first sample after a time whose value is not NaN.
func (s *Series) numberAfter(time int64) (Sample, bool) { return firstNumber(s.beyond(time, false)) }

func firstNumber(samples iter.Seq[Sample]) (Sample, bool) {
	for x := range samples {
		if !math.IsNaN(x.Value) {
			return x, true
		}
	}
	return Sample{}, false
}
