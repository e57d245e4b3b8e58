package store

import (
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Each stripe lists the time series among its objects by label. A listing has only a key, and may belong to another database or to
// flushed keys, so a reader looks the key up.

// listSeries lists o under its Key if it is a time series.
func (st *stripe) listSeries(o value.Object) {
	if s := value.SeriesOf(o); s != nil {
		before := st.labels.Bytes()
		st.labels.Add(s)
		st.goBytes += st.labels.Bytes() - before
		st.hadSeries.Store(true)
	}
}

func (st *stripe) unlistSeries(o value.Object) {
	if s := value.SeriesOf(o); s != nil {
		before := st.labels.Bytes()
		st.labels.Remove(s)
		st.goBytes += st.labels.Bytes() - before
	}
}

// nameSeries prepares o for its key if it is a time series. Rules refer to names, so one that is stored under another loses them.
func nameSeries(o value.Object, key []byte) {
	if s := value.SeriesOf(o); s != nil && s.Key != string(key) {
		s.Key = string(key)
		s.Unlink()
	}
}

// renameSeries follows the move of an object to another key. The caller updates the other ends of a series' rules.
func (st *stripe) renameSeries(h uint32, key []byte) {
	if s := value.SeriesOf(st.objects[h]); s != nil {
		s.Key = string(key)
		st.listSeries(st.objects[h])
		st.measure(h)
	}
}

// SetLabels replaces the labels of the time series that is being edited in e.
func (t *Txn) SetLabels(e Entry, labels series.Labels) {
	value.SeriesOf(e.Object()).Labels = labels
	e.st.listSeries(e.Object())
}

// MayHaveSeries reports whether a stripe has ever held a time series. The result is exact while the stripe is held.
func (s *Store) MayHaveSeries(stripe int) bool { return s.stripes[stripe].hadSeries.Load() }

// noteRules records that o is a time series with compaction rules, if it is one. The store calls it for each new or edited object.
func (st *stripe) noteRules(o value.Object) {
	if s := value.SeriesOf(o); s != nil && s.Linked() {
		st.hadRules = true
	}
}

// MayHaveRules reports whether the stripe of a slot has ever held a time series at either end of a compaction rule. It leaves out the
// edits of the open Txn. REQUIRES: the stripe is held.
func (t *Txn) MayHaveRules(sl slot.Slot) bool { return t.s.stripes[sl&t.s.stripeMask].hadRules }

// AppendLabeled appends the listings of a stripe's series that a filter may select. REQUIRES: the stripe is held.
func (t *Txn) AppendLabeled(dst []*series.Listing, stripe int, f series.Filter) []*series.Listing {
	return t.s.stripes[stripe].labels.Candidates(dst, f)
}

// Series returns the time series of a key, or nil. It neither touches the key nor counts a hit.
func (t *Txn) Series(key []byte) *series.Series {
	if e, found := t.Lookup(key, NoTouch|NoStats); found && e.Type() == value.TimeSeries {
		return value.SeriesOf(e.Object())
	}
	return nil
}

// RulesAcrossSlots counts the compaction rules whose keys are in different slots, and returns the keys of one. It needs no Txn.
func (s *Store) RulesAcrossSlots(nowMs int64) (count int, source, destination string) {
	var t Txn
	for stripe := range s.stripes {
		if !s.MayHaveSeries(stripe) {
			continue
		}
		t.BeginStripe(s, nowMs, stripe)
		groups := s.Groups()
		for _, o := range s.stripes[stripe].objects {
			x := value.SeriesOf(o)
			if x == nil {
				continue
			}
			for i := range x.Rules {
				if to := x.Rules[i].Destination; groups.OfString(to) != groups.OfString(x.Key) {
					count, source, destination = count+1, x.Key, to
				}
			}
		}
		t.End()
	}
	return count, source, destination
}

// SplitsRule returns a key that would leave the slot of a series to which a compaction rule links it. REQUIRES: Scan has returned true.
func (r *Regrouping) SplitsRule() (key string, splits bool) {
	r.Each(func(db int, e Entry) {
		s := value.SeriesOf(e.Object())
		if s == nil || splits {
			return
		}
		e.t.SelectDB(db)
		for linked := range s.Links() {
			if r.from.OfString(linked) != r.from.OfString(s.Key) || r.to.OfString(linked) == r.to.OfString(s.Key) {
				continue
			}
			if other := e.t.Series([]byte(linked)); s.RuleTo(other) != nil || other.RuleTo(s) != nil {
				key, splits = s.Key, true
			}
		}
	})
	return key, splits
}
