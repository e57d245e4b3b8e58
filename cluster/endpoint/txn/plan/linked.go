package plan

import (
	"slices"

	"github.com/sextantdb/sextant/store"
)

// A command on a time series may use the series at the other ends of its compaction rules. The plan learns of them from the copies,
// and the next plan copies them too.

// extraKey is such a series, or a derived key of a script; see derived.go.
type extraKey struct {
	name    keyName
	written bool
}

// addLinked adds the keys that earlier plans have found.
func (cp *copies) addLinked() {
	for _, l := range cp.request.linked {
		cp.addExtra(l)
	}
}

func (cp *copies) addExtra(key extraKey) {
	o := cp.byName[key.name]
	if o == nil {
		o = &operand{db: key.name.db, key: []byte(key.name.key), slot: cp.request.Groups.OfString(key.name.key)}
		cp.byName[key.name], cp.operands = o, append(cp.operands, o)
	}
	o.copied, o.written = true, o.written || key.written
}

// findLinked adds the linked keys that s lacks to the request, and reports whether there are any.
func (cp *copies) findLinked(s *scratch) (lacking bool) {
	var t store.Txn
	t.BeginAll(s.store, s.nowMs)
	defer t.End()
	r := cp.request
	for _, o := range cp.operands {
		t.SelectDB(o.db)
		series := t.Series(o.key)
		if series == nil {
			continue
		}
		for key := range series.Links() {
			l := extraKey{keyName{o.db, key}, o.written}
			other := cp.byName[l.name]
			present := other != nil && other.copied && (other.written || !o.written)
			if present || r.Groups.OfString(key) != o.slot {
				continue
			}
			lacking = true
			if !slices.Contains(r.linked, l) {
				r.linked = append(r.linked, l)
			}
		}
	}
	return lacking
}
