package timeseries

import (
	"bytes"
	"math"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/series"
)

// writeValue writes a double in RESP3, and a simple string in RESP2.
func writeValue(w *resp.Writer, f float64) {
	if w.Proto != resp.RESP2 {
		w.Double(f)
		return
	}
	var room [32]byte
	w.Raw(append(appendValue(append(room[:0], '+'), f), '\r', '\n'))
}

// appendValue appends the shortest text of a number. As in Redis, very large ones and fractions have an exponent, such as 5E-1.
func appendValue(dst []byte, f float64) []byte {
	const (
		plainBelow  = 1e16
		doubleBelow = 1e4 // resp.AppendDouble is faster than strconv, and writes no exponent below this
	)
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, "NaN"...)
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case size >= 1 && size < doubleBelow:
		return resp.AppendDouble(dst, f)
	case size >= 1 && size < plainBelow && f == math.Trunc(f):
		return strconv.AppendInt(dst, int64(f), 10)
	case size >= 1 && size < plainBelow, size == 0:
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	dst = strconv.AppendFloat(dst, f, 'E', -1, 64)
	mark := bytes.LastIndexByte(dst, 'E') + 1
	exponent, _ := strconv.Atoi(string(dst[mark:]))
	return strconv.AppendInt(dst[:mark], int64(exponent), 10)
}

func writeRow(w *resp.Writer, time int64, values ...float64) {
	w.Array(1 + len(values))
	w.Int(time)
	for _, f := range values {
		writeValue(w, f)
	}
}

// writeEntries begins a map in RESP3, and in RESP2 an array with an element for each entry.
func writeEntries(w *resp.Writer, n int) {
	if w.Proto == resp.RESP2 {
		w.Array(n)
	} else {
		w.Map(n)
	}
}

// writeEntry begins an entry of writeEntries, whose value is an array of n items. RESP2 puts the name into that array.
func writeEntry(w *resp.Writer, name []byte, n int) {
	if w.Proto == resp.RESP2 {
		w.Array(1 + n)
		w.Bulk(name)
	} else {
		w.Bulk(name)
		w.Array(n)
	}
}

// writeLabel writes an entry of writeEntries.
func writeLabel(w *resp.Writer, name, text string, exists bool) {
	if w.Proto == resp.RESP2 {
		w.Array(2)
	}
	w.BulkString(name)
	if exists {
		w.BulkString(text)
	} else {
		w.Null()
	}
}

func writeLabels(w *resp.Writer, labels series.Labels) {
	writeEntries(w, labels.Len())
	for name, text := range labels.All() {
		writeLabel(w, name, text, true)
	}
}
