package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// maxListed bounds the flushes and the problems that a Timeline names.
const maxListed = 1000

// maxVerifications bounds the attempts of Verify.
const maxVerifications = 3

// Timeline is the result of verifying a whole log.
type Timeline struct {
	Restorable []Window    `json:"restorable"`
	Flushes    []FlushTime `json:"flushes"` // the newest maxListed
	Gaps       []string    `json:"gaps"`
	Promotions []string    `json:"promotions"`
	Problems   []string    `json:"problems"`             // missing, damaged and foreign objects and bases
	Incomplete []string    `json:"incomplete,omitempty"` // the bases without a manifest
	Bases      int         `json:"bases"`
	Objects    int64       `json:"objects"`
	Bytes      int64       `json:"bytes"`

	attached map[int64]Tick // the earliest base that continues after each object
	prev     Header         // the last good object
	open     bool           // the last window ends at prev
	setBack  Tick           // where the log was before its last Start went back in time, or 0
}

// Window is a period in which every time can be restored.
type Window struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// FlushTime describes the flushes of one database that shards ran within a second.
type FlushTime struct {
	Before time.Time `json:"before"` // the last time that has the keys
	DB     int       `json:"db"`     // -1 for all
	Slots  int       `json:"slots"`

	ranges Ranges
}

// Verify checks every base with verify, and every object that follows the oldest base. It fails only if it cannot read them.
// It skips what retention deletes meanwhile, and starts again only if that leaves no time to restore.
func (l Log) Verify(ctx context.Context, verify func(*Base) error, progress func(done, total int64)) (*Timeline, error) {
	for range maxVerifications {
		bases, err := l.Bases(ctx)
		if err != nil {
			return nil, err
		}
		t, err := l.verifyOnce(ctx, bases, verify, progress)
		if err != nil || len(t.Restorable) > 0 || !slices.ContainsFunc(bases, func(b Base) bool { return b.deleted(ctx) }) {
			return t, err
		}
	}
	return nil, errors.New("retention deletes the bases before they are verified; start the archiver with a longer --keep-for")
}

func (l Log) verifyOnce(ctx context.Context, bases []Base, verify func(*Base) error, progress func(done, total int64)) (*Timeline, error) {
	last, err := l.Last(ctx)
	if err != nil {
		return nil, err
	}
	t := &Timeline{
		Restorable: []Window{}, Flushes: []FlushTime{}, Gaps: []string{}, Promotions: []string{}, Problems: []string{}, attached: map[int64]Tick{},
	}
	first := last
	for i := range bases {
		b := &bases[i]
		if b.Incomplete() {
			t.Incomplete = append(t.Incomplete, b.At.Path)
			continue
		}
		from, err := l.Attach(ctx, b, last)
		if err == nil {
			err = verify(b)
		}
		if err != nil && b.deleted(ctx) {
			continue
		} else if b.Err == nil && err != errForeignBase {
			first = min(first, b.Seq)
		}
		switch {
		case storageFailed(err):
			return nil, err
		case err == nil:
			t.Bases, t.Bytes, t.attached[from.Seq] = t.Bases+1, t.Bytes+b.Bytes, b.Tick
		case err != ErrNotReached:
			t.problem(fmt.Sprintf("base %s: %v", b.At.Path, err))
		}
	}
	if err := l.verifyObjects(ctx, t, bases, first, last, progress); err != nil {
		return nil, err
	}
	return t, nil
}

// verifyObjects goes by the listings, so that a stray object with a high number costs no request for each number before it.
func (l Log) verifyObjects(ctx context.Context, t *Timeline, bases []Base, first, last int64, progress func(done, total int64)) error {
	missing := func(from, to int64) {
		switch {
		case !slices.ContainsFunc(bases, func(b Base) bool { return b.Err == nil && b.Seq <= to && !b.deleted(ctx) }):
			t.Restorable, t.open, t.prev = t.Restorable[:0], false, Header{} // retention has deleted all that precedes
		case from == to:
			t.problem((&ObjectError{from, Missing, nil}).Error())
		default:
			t.problem(fmt.Sprintf("%s to %s are missing", objectName(from), objectName(to)))
		}
	}
	dirs, err := l.numbers(ctx, logDir)
	next := first
	for _, dir := range dirs {
		seqs, err := l.objectsIn(ctx, dir)
		if err != nil {
			return err
		}
		for seqs = slices.DeleteFunc(seqs, func(seq int64) bool { return seq < next || seq > last }); len(seqs) > 0; {
			run := 1
			for run < len(seqs) && seqs[run] == seqs[0]+int64(run) {
				run++
			}
			if seqs[0] > next {
				missing(next, seqs[0]-1)
			}
			for o, err := range l.fetchAll(ctx, seqs[0], seqs[run-1]) {
				if err == nil {
					err = t.add(o)
					progress(o.Seq-first+1, last-first+1)
				}
				if defect, ok := errors.AsType[*ObjectError](err); ok && defect.Defect == Missing {
					missing(defect.Seq, defect.Seq)
				} else if ok {
					t.problem(err.Error())
				} else if err != nil {
					return err
				}
			}
			next, seqs = seqs[run-1]+1, seqs[run:]
		}
	}
	return err
}

func (t *Timeline) problem(text string) {
	t.open = false
	if len(t.Problems) < maxListed {
		t.Problems = append(t.Problems, text)
	}
}

func (t *Timeline) add(o *Object) error {
	base, anchors := t.attached[o.Seq]
	if t.prev.Seq > 0 && (o.Seq == t.prev.Seq+1 || o.Archive != t.prev.Archive) {
		if err := o.follows(&t.prev); err != nil && !anchors {
			return &ObjectError{o.Seq, Foreign, err}
		} else if err != nil { // a base vouches for o
			t.problem((&ObjectError{t.prev.Seq, Foreign, errors.New("the next object does not continue it")}).Error())
		}
	}
	if err := o.Each(t.noteFlush); err != nil {
		return err
	}
	if o.Kind == Start && t.prev.Seq > 0 {
		t.open, t.Gaps = false, append(t.Gaps, (&GapError{t.prev.Tick, o.Reason}).Error())
	} else if o.Kind == Seal {
		t.Promotions = append(t.Promotions, fmt.Sprintf("cluster %s took over at %v", o.Successor, o.Tick))
	}
	if o.Kind == Start {
		t.setBack = 0
		if o.Tick < t.prev.Tick {
			t.setBack = t.prev.Tick
		}
	}
	corrected := t.prev.Tick < t.setBack && t.setBack < o.Tick && o.jumpsFrom(t.prev.Tick)
	if t.open && corrected { // the times that the clock has skipped belong to the log before the Start
		t.Restorable = append(t.Restorable, Window{o.Tick.End(), o.Tick.End()})
	} else if t.open {
		t.Restorable[len(t.Restorable)-1].To = o.Tick.End()
	} else if anchors {
		t.open, t.Restorable = true, append(t.Restorable, Window{base.End(), base.End()})
	}
	t.prev, t.Objects, t.Bytes = o.Header, t.Objects+1, t.Bytes+o.Bytes
	return nil
}

// Flushes returns the newest flushes, oldest first. It reads only the objects that have one.
func (l Log) Flushes(ctx context.Context) ([]FlushTime, error) {
	h, err := l.Head(ctx)
	if err == nil && h.Seq == 0 {
		return nil, fmt.Errorf("%s is not a continuous archive", l.Path)
	}
	var seqs []int64
	for err == nil && h.Flushed > 0 && len(seqs) < maxListed {
		seqs = append(seqs, h.Flushed)
		h, err = l.Header(ctx, h.Flushed-1)
	}
	if err != nil && !IsMissing(err) { // retention has deleted the rest
		return nil, err
	}
	t := Timeline{Flushes: []FlushTime{}}
	for _, seq := range slices.Backward(seqs) {
		o, err := l.fetch(ctx, seq, nil)
		if err == nil {
			err = o.Each(t.noteFlush)
		}
		o.body.close()
		if err != nil && !IsMissing(err) {
			return nil, err
		}
	}
	return t.Flushes, nil
}

func (t *Timeline) noteFlush(r *Record) error {
	if r.Flush == nil {
		return nil
	}
	before, n := (r.Tick - 1).End(), len(t.Flushes)
	if n == 0 || t.Flushes[n-1].DB != r.Flush.DB || before.Sub(t.Flushes[n-1].Before) > time.Second {
		t.Flushes = append(t.Flushes[max(n+1-maxListed, 0):], FlushTime{Before: before, DB: r.Flush.DB})
	}
	f := &t.Flushes[len(t.Flushes)-1]
	slots := append(f.ranges, r.Flush.Slots...).set()
	f.ranges, f.Slots = RangesOf(&slots), slots.Len()
	return nil
}
