package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file decides which part of a log has a time. Ticks increase from one Start object to the next, which is a segment. After a
// clock was set back, several segments can have the same tick. The archiver's clock, which dates the bases, is a second witness.

const (
	// clockTolerance is how far the clocks of the archiver and the primaries may differ and still agree.
	clockTolerance = 15 * time.Second
	// objectSlack, with its interval, exceeds the time that an object covers while the archiver runs and no clock jumps.
	objectSlack = 29 * time.Second
)

// jumpsFrom reports whether the object covers an unusually long time since a tick.
func (h *Header) jumpsFrom(t Tick) bool { return h.Tick.End().Sub(t.End()) > h.Interval()+objectSlack }

// occurrence is a segment that may reach a tick from a base.
type occurrence struct {
	start int64  // the Seq of the segment's Start
	bases []Base // those of the segment that are not after the tick, newest first
	// from and to are the ticks around the tick, if one object covers an unusually long time. Otherwise they are 0.
	from, to Tick
	previous Tick // the end of the preceding segment; 0 if that is unknown
}

func (o *occurrence) jump() Tick { return o.to - o.from }

// spans reports whether b is in the segment, and not newer than its bases.
func (o *occurrence) spans(b Base) bool { return o.start <= b.Seq && b.Seq <= o.bases[0].Seq }

// confirmed reports whether the archiver's clock agreed with that of the primaries.
func (o *occurrence) confirmed() bool {
	return slices.ContainsFunc(o.bases, func(b Base) bool { return b.skew().Abs() <= clockTolerance })
}

// misdated reports whether the segment began after tick, and has that tick only because the primaries' clocks were behind.
func (o *occurrence) misdated(tick Tick) bool {
	takenInTime := func(b Base) bool { return b.Taken.Sub(tick.End()) <= clockTolerance }
	takenLater := !slices.ContainsFunc(o.bases, takenInTime)
	setBack := o.previous >= tick
	// A jump over the tick is the correction of a clock if it returns to the preceding segment's time, or makes up for the base's skew.
	returns := o.from < o.previous && o.previous < o.to
	catchesUp := o.jump() > 0 && o.to.End().Sub(o.from.End()) >= -o.bases[0].skew()-clockTolerance
	return returns || takenLater && (setBack || catchesUp)
}

// compare puts the more credible occurrence first.
func (o *occurrence) compare(other *occurrence) int {
	switch confirmed := o.confirmed(); {
	case confirmed == other.confirmed():
		return cmp.Compare(o.jump(), other.jump())
	case confirmed:
		return -1
	}
	return 1
}

// chooseOccurrence returns the occurrence that has the data of the time tick, and the doubts about it. REQUIRES: all is not empty.
func chooseOccurrence(all []*occurrence, tick Tick) (_ *occurrence, warnings []string, _ error) {
	credible := slices.DeleteFunc(slices.Clone(all), func(o *occurrence) bool { return o.misdated(tick) })
	if len(credible) == 0 {
		b := &all[0].bases[0]
		return nil, nil, fmt.Errorf("the base %s has later data: a primary's clock was behind, and dated it %v", b.At.Path, b.Tick)
	}
	slices.SortStableFunc(credible, (*occurrence).compare)
	o := credible[0]
	if len(credible) > 1 && o.compare(credible[1]) == 0 {
		return nil, nil, fmt.Errorf("a clock was set back, so that time occurs both after the base %s and after the later base %s; "+
			"choose another time, or move the bases of the wrong occurrence out of the archive", credible[1].bases[0].At.Path, o.bases[0].At.Path)
	}
	if len(all) > 1 {
		warnings = append(warnings, "a clock was wrong, so the log has that time more than once; using the one after the base "+o.bases[0].At.Path)
	}
	if !o.confirmed() {
		warnings = append(warnings, fmt.Sprintf("the clocks of the primaries and the archiver differed by %v; the restored time is that of the primaries",
			o.bases[0].skew().Abs().Round(time.Second)))
	}
	if o.jump() > 0 {
		warnings = append(warnings, fmt.Sprintf("one object of the log covers %v to %v; if a clock jumped ahead then, the data is that of the former time", o.from, o.to))
	}
	return o, warnings, nil
}

// segmentsBefore returns the segments that have a base that is not after tick, newest first.
func (l Log) segmentsBefore(ctx context.Context, bases []Base, tick Tick) (segments []*occurrence, _ error) {
	for _, b := range bases {
		if b.Err != nil || b.Tick > tick {
			continue
		}
		h, err := l.Header(ctx, b.Seq)
		if storageFailed(err) {
			return nil, err
		} else if err != nil || h.Hash != b.Hash {
			continue
		}
		if len(segments) == 0 || segments[len(segments)-1].start != h.Start {
			segments = append(segments, &occurrence{start: h.Start})
		}
		o := segments[len(segments)-1]
		o.bases = append(o.bases, b)
	}
	return segments, nil
}

// findTick completes o, and reports whether the segment reaches tick by the object last.
func (l Log) findTick(ctx context.Context, o *occurrence, tick Tick, last int64) (bool, error) {
	var reached *Header
	before := o.bases[0].Tick
	for first := o.bases[0].Seq; first <= last; {
		seq := (first + last) / 2
		switch h, err := l.Header(ctx, seq); {
		case err != nil && !errors.As(err, new(*ObjectError)):
			return false, err
		case err != nil || h.Start != o.start: // no time after a defect can be restored from this base
			last = seq - 1
		case h.Tick >= tick:
			reached, last = &h, seq-1
		default:
			before, first = max(before, h.Tick), seq+1
		}
	}
	if reached == nil {
		return false, nil
	}
	if reached.jumpsFrom(before) {
		o.from, o.to = before, reached.Tick
	}
	previous, err := l.segmentEnd(ctx, o.start)
	o.previous = previous.Tick
	return true, err
}

// jumpWasUndone reports whether o only jumped over tick, and a later segment up to the object last began again before it. The data of
// that time is then in the later segment, or in none.
func (l Log) jumpWasUndone(ctx context.Context, o *occurrence, tick Tick, last int64) (bool, error) {
	if o.jump() == 0 {
		return false, nil
	}
	for next := last + 1; ; {
		end, err := l.segmentEnd(ctx, next)
		if err != nil || end.Start <= o.start {
			return false, err
		}
		start, err := l.Header(ctx, end.Start)
		if storageFailed(err) {
			return false, err
		}
		if err == nil && o.from < start.Tick && start.Tick <= tick {
			return true, nil
		}
		next = end.Start
	}
}

// segmentEnd returns the header before the Start object start. It is zero if there is none, or if it cannot be used.
func (l Log) segmentEnd(ctx context.Context, start int64) (Header, error) {
	if start <= 1 {
		return Header{}, nil
	}
	h, err := l.Header(ctx, start-1)
	if _, ok := errors.AsType[*ObjectError](err); ok {
		return Header{}, nil
	}
	return h, err
}

// basesFor drops the bases that would restore tick from the wrong segment. It reports false if no segment reaches tick.
func (p *Point) basesFor(ctx context.Context, bases []Base, last int64) (_ []Base, reached bool, _ error) {
	segments, err := p.log.segmentsBefore(ctx, bases, p.Tick)
	if err != nil {
		return nil, false, err
	}
	var all []*occurrence
	segmentLast := last
	for _, o := range segments {
		reaches, err := p.log.findTick(ctx, o, p.Tick, segmentLast)
		if err != nil {
			return nil, false, err
		}
		undone, err := p.log.jumpWasUndone(ctx, o, p.Tick, last)
		if err != nil {
			return nil, false, err
		}
		if undone {
			bases = slices.DeleteFunc(bases, o.spans)
		} else if reaches {
			all = append(all, o)
		}
		segmentLast = o.start - 1
	}
	if len(all) == 0 {
		return bases, false, nil
	}
	chosen, warnings, err := chooseOccurrence(all, p.Tick)
	if err != nil {
		return nil, true, err
	}
	p.Warnings = warnings
	return slices.DeleteFunc(bases, func(b Base) bool {
		return slices.ContainsFunc(segments, func(o *occurrence) bool { return o != chosen && o.spans(b) })
	}), true, nil
}
