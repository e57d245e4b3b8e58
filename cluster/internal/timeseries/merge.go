package timeseries

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"unsafe"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/series"
)

const errRecords resp.Error = "ERR Another node sent damaged time series"

// record is one series in the result of Collect.
type record struct{ key, labels, rows []byte }

func cutPart(b []byte) (part, rest []byte, ok bool) {
	if len(b) < lengthBytes {
		return nil, nil, false
	}
	n, b := uint64(binary.LittleEndian.Uint32(b)), b[lengthBytes:]
	if n > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}

func (q *Query) rowBytes() int { return 8 + 8*q.rows.Width() }

// replyWriter writes a reply, and counts its memory as it grows.
type replyWriter struct {
	*Query
	w       *resp.Writer
	reserve func(bytes int64) error
	counted int                 // the length of w so far
	folded  map[string][]record // the records with cells, by group
	err     error
}

func (r *replyWriter) add(bytes int64) bool {
	if r.err == nil {
		r.err = r.reserve(bytes)
	}
	return r.err == nil
}

// proceed reports whether the reply may grow further.
func (r *replyWriter) proceed() bool {
	const step = 32 << 10
	if grown := r.w.Len() - r.counted; grown >= step {
		r.counted += grown
		return r.add(int64(grown))
	}
	return r.err == nil
}

// Write merges the results of Collect into the reply, in the order of the keys. After an error, w has a part of it.
func (q *Query) Write(w *resp.Writer, results [][]byte, reserve func(bytes int64) error) error {
	r := &replyWriter{Query: q, w: w, reserve: reserve, counted: w.Len(), folded: map[string][]record{}}
	records := r.sorted(results)
	switch {
	case r.err != nil:
	case q.kind == listKeys:
		w.Set(len(records))
		for i := 0; i < len(records) && r.proceed(); i++ {
			w.Bulk(records[i].key)
		}
	case q.reducer != series.NoAggregator:
		r.writeGroups(records)
	default:
		writeEntries(w, len(records))
		for i := 0; i < len(records) && r.proceed(); i++ {
			r.writeSeries(&records[i])
		}
	}
	return r.err
}

func (r *replyWriter) sorted(results [][]byte) (records []record) {
	for _, rest := range results {
		for len(rest) > 0 && r.err == nil {
			var x record
			var ok bool
			x.key, rest, _ = cutPart(rest)
			x.labels, rest, _ = cutPart(rest)
			x.rows, rest, ok = cutPart(rest)
			if x.hasCells() && ok && len(x.rows)%cellBytes == 0 {
				r.folded[string(x.key)] = append(r.folded[string(x.key)], x)
				r.add(2*int64(unsafe.Sizeof(x)) + int64(len(x.key)))
				continue
			}
			if !ok || x.hasCells() || len(x.rows)%r.rowBytes() != 0 {
				r.err = errRecords
			}
			if r.excludeEmpty && len(x.rows) == 0 {
				continue
			}
			before := cap(records)
			records = append(records, x)
			if grown := cap(records) - before; grown > 0 {
				r.add(int64(grown) * int64(unsafe.Sizeof(x)))
			}
		}
	}
	slices.SortFunc(records, func(a, b record) int { return bytes.Compare(a.key, b.key) })
	return slices.CompactFunc(records, func(a, b record) bool { return bytes.Equal(a.key, b.key) })
}

func (r *replyWriter) writeSeries(x *record) {
	w, described := r.w, r.kind == ranges && r.w.Proto != resp.RESP2
	items := 2
	if described {
		items++
	}
	writeEntry(w, string(x.key), items)
	r.writeShown(series.Labels(x.labels))
	if described {
		names := make([]string, len(r.rows.Aggregators))
		for i, a := range r.rows.Aggregators {
			names[i] = a.String()
		}
		writeList(w, "aggregators", names...)
	}
	if r.kind == ranges || len(x.rows) == 0 {
		w.Array(len(x.rows) / r.rowBytes())
	}
	for rows := x.rows; len(rows) > 0 && r.proceed(); rows = rows[r.rowBytes():] {
		w.Array(1 + r.rows.Width())
		w.Int(int64(binary.LittleEndian.Uint64(rows)))
		for i := range r.rows.Width() {
			writeValue(w, math.Float64frombits(binary.LittleEndian.Uint64(rows[8+8*i:])))
		}
	}
}

func writeList(w *resp.Writer, name string, items ...string) {
	w.Map(1)
	w.BulkString(name)
	w.Array(len(items))
	for _, item := range items {
		w.BulkString(item)
	}
}

// writeShown writes the labels that the query asks for. SELECTED_LABELS ignores the case of letters.
func (r *replyWriter) writeShown(labels series.Labels) {
	if r.allLabels {
		writeLabels(r.w, labels)
		return
	}
	writeEntries(r.w, len(r.shown))
	for _, wanted := range r.shown {
		name, text, found := wanted, "", false
		for n, t := range labels.All() {
			if strings.EqualFold(n, wanted) {
				name, text, found = n, t, true
				break
			}
		}
		writeLabel(r.w, name, text, found)
	}
}

// writeGroups leaves out the series that lack the label. The others have only that one.
func (r *replyWriter) writeGroups(records []record) {
	valueOf := func(x record) string {
		text, _ := series.Labels(x.labels).Get(r.groupBy)
		return text
	}
	groups := map[string][]record{}
	var names []string
	for _, x := range records {
		if len(x.labels) == 0 {
			continue
		}
		name := valueOf(x)
		if groups[name] == nil {
			names = append(names, name)
		}
		groups[name] = append(groups[name], x)
	}
	slices.Sort(names)
	writeEntries(r.w, len(names))
	r.add(int64(len(records)) * int64(unsafe.Sizeof(record{})))
	for i := 0; i < len(names) && r.proceed(); i++ {
		r.writeGroup(names[i], groups[names[i]])
	}
}

func (r *replyWriter) writeGroup(name string, members []record) {
	w, keys := r.w, make([]string, len(members))
	for i, x := range members {
		keys[i] = string(x.key)
	}
	size := rowBytesOf(members) + rowBytesOf(r.folded[name])
	if !r.add(int64(size)) {
		return
	}
	defer r.add(-int64(size))
	labels := series.AppendLabel(nil, r.groupBy, name)
	if w.Proto == resp.RESP2 || !r.allLabels {
		labels = series.AppendLabel(labels, "__reducer__", r.reducer.String())
		labels = series.AppendLabel(labels, "__source__", strings.Join(keys, ","))
	}
	if w.Proto == resp.RESP2 {
		writeEntry(w, r.groupBy+"="+name, 2)
		r.writeShown(series.Labels(labels))
	} else {
		writeEntry(w, r.groupBy+"="+name, 4)
		r.writeShown(series.Labels(labels))
		writeList(w, "reducers", r.reducer.String())
		writeList(w, "sources", keys...)
	}
	rows, count := r.newReduction(members, r.folded[name]), 0
	for range rows.all() {
		count++
	}
	w.Array(count)
	for x := range rows.all() {
		if !r.proceed() {
			return
		}
		writeRow(w, x.time, x.Value(r.reducer))
	}
}
