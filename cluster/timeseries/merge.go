package timeseries

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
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
	counted int                  // the length of w so far
	folded  map[string][]*record // the records with cells, by group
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
	r := &replyWriter{Query: q, w: w, reserve: reserve, counted: w.Len()}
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

func countRecords(results [][]byte) (n int) {
	const partsPerRecord = 3
	for _, rest := range results {
		for ; len(rest) > 0; n++ {
			for range partsPerRecord {
				_, rest, _ = cutPart(rest)
			}
		}
	}
	return n
}

func (r *replyWriter) sorted(results [][]byte) []record {
	count := countRecords(results)
	if !r.add(int64(count) * int64(unsafe.Sizeof(record{}))) {
		return nil
	}
	records := make([]record, 0, count)
	for _, rest := range results {
		for len(rest) > 0 && r.err == nil {
			var x record
			var ok bool
			x.key, rest, _ = cutPart(rest)
			x.labels, rest, _ = cutPart(rest)
			x.rows, rest, ok = cutPart(rest)
			if x.hasCells() && ok && len(x.rows)%cellBytes == 0 {
				if r.folded == nil {
					r.folded = map[string][]*record{}
				}
				r.folded[string(x.key)] = append(r.folded[string(x.key)], new(x))
				r.add(2*int64(unsafe.Sizeof(x)) + int64(len(x.key)))
				continue
			}
			if !ok || x.hasCells() || len(x.rows)%r.rowBytes() != 0 {
				r.err = errRecords
			}
			if r.excludeEmpty && len(x.rows) == 0 {
				continue
			}
			records = append(records, x)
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
	writeEntry(w, x.key, items)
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
	if w.Proto == resp.RESP2 && r.rows.Width() == 1 {
		r.writePlainRows(x.rows)
		return
	}
	for rows := x.rows; len(rows) > 0 && r.proceed(); rows = rows[r.rowBytes():] {
		w.Array(1 + r.rows.Width())
		w.Int(int64(binary.LittleEndian.Uint64(rows)))
		for i := range r.rows.Width() {
			writeValue(w, math.Float64frombits(binary.LittleEndian.Uint64(rows[8+8*i:])))
		}
	}
}

// writePlainRows writes RESP2 rows with one value, several at a time.
func (r *replyWriter) writePlainRows(rows []byte) {
	const batchRows, maxRowBytes = 16, 64
	var room [batchRows * maxRowBytes]byte
	for batch := range slices.Chunk(rows, batchRows*series.RawSampleBytes) {
		text := room[:0]
		for ; len(batch) > 0; batch = batch[series.RawSampleBytes:] {
			x := series.RawSample(batch)
			text = strconv.AppendInt(append(text, "*2\r\n:"...), x.Time, 10)
			text = append(appendValue(append(text, "\r\n+"...), x.Value), "\r\n"...)
		}
		r.w.Raw(text)
		if !r.proceed() {
			return
		}
	}
}

func writeList[T string | []byte](w *resp.Writer, name string, items ...T) {
	w.Map(1)
	w.BulkString(name)
	w.Array(len(items))
	for _, item := range items {
		w.Bulk([]byte(item))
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
	type namedGroup struct {
		name    string
		members []*record
	}
	byLabel := map[string]*namedGroup{}
	var groups []*namedGroup
	for i := range records {
		x := &records[i]
		if len(x.labels) == 0 {
			continue
		}
		g := byLabel[string(x.labels)]
		if g == nil {
			label := series.Labels(x.labels)
			g = new(namedGroup)
			g.name, _ = label.Get(r.groupBy)
			byLabel[string(label)], groups = g, append(groups, g)
		}
		g.members = append(g.members, x)
	}
	slices.SortFunc(groups, func(a, b *namedGroup) int { return strings.Compare(a.name, b.name) })
	writeEntries(r.w, len(groups))
	r.add(int64(len(records)) * int64(unsafe.Sizeof(record{})))
	for i := 0; i < len(groups) && r.proceed(); i++ {
		r.writeGroup(groups[i].name, groups[i].members)
	}
}

func (r *replyWriter) writeGroup(name string, members []*record) {
	w, title, keys := r.w, []byte(r.groupBy+"="+name), make([][]byte, len(members))
	for i, x := range members {
		keys[i] = x.key
	}
	size := rowBytesOf(members) + rowBytesOf(r.folded[name])
	if !r.add(int64(size)) {
		return
	}
	defer r.add(-int64(size))
	labels := series.AppendLabel(nil, r.groupBy, name)
	if w.Proto == resp.RESP2 || !r.allLabels {
		labels = series.AppendLabel(labels, "__reducer__", r.reducer.String())
		labels = series.AppendLabel(labels, []byte("__source__"), bytes.Join(keys, []byte(",")))
	}
	if w.Proto == resp.RESP2 {
		writeEntry(w, title, 2)
		r.writeShown(series.Labels(labels))
	} else {
		writeEntry(w, title, 4)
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
