package aof

import (
	"bytes"
	"strconv"
	"strings"
)

// Position is a replication position. It is stored as an annotation, which Redis skips:
//
//	[#MARK:<marker>]
//	#REPL:<id>:<offset>[:local]
//
// The data before the annotation is at that offset. Each following record in the same file advances
// the offset by its length, unless the annotation is marked local. A marker applies only to the position on
// the next line, so a position that an earlier release appends is unmarked.
type Position struct {
	ID     string // empty if the position is unknown
	Offset int64
	Local  bool   // the following records are not part of the replication stream
	Marker string // empty if the data is unmarked
}

const (
	positionPrefix = "#REPL:"
	markerPrefix   = "#MARK:"
	localSuffix    = ":local"
)

// AppendTo appends the annotation for p to b.
func (p Position) AppendTo(b []byte) []byte {
	if p.Marker != "" {
		b = append(append(append(b, markerPrefix...), p.Marker...), "\r\n"...)
	}
	b = strconv.AppendInt(append(append(append(b, positionPrefix...), p.ID...), ':'), p.Offset, 10)
	if p.Local {
		b = append(b, localSuffix...)
	}
	return append(b, "\r\n"...)
}

// Position returns the position after the last complete command or transaction that was read.
func (r *Reader) Position() Position { return r.repl.committed }

// FirstOffset returns the offset in the replication history id at which the first record that was read from that history begins.
// ok is false if there was none. Local records belong to no history.
func (r *Reader) FirstOffset(id string) (offset int64, ok bool) {
	offset, ok = r.repl.first[id]
	return offset, ok
}

// positionTracker follows the position while a file is read.
type positionTracker struct {
	current, committed Position
	inMulti            bool
	marker             string // of the previous line

	first     map[string]int64 // see FirstOffset
	annotated bool             // no record has followed the last position
}

func (t *positionTracker) annotation(line []byte) {
	marker := t.marker
	t.marker = ""
	if text, ok := bytes.CutPrefix(line, []byte(markerPrefix)); ok {
		t.marker = string(text)
	}
	rest, ok := bytes.CutPrefix(line, []byte(positionPrefix))
	if !ok {
		return
	}
	text, local := strings.CutSuffix(string(rest), localSuffix)
	id, digits, _ := strings.Cut(text, ":")
	offset, err := strconv.ParseUint(digits, 10, 62)
	if err != nil {
		t.current.Local = true // stop counting: the position must never be too high
		return
	}
	t.current, t.annotated = Position{ID: id, Offset: int64(offset), Local: local, Marker: marker}, true
	if !t.inMulti {
		t.committed = t.current
	}
}

func (t *positionTracker) record(argv [][]byte, size int64) {
	t.marker = ""
	if t.current.ID == "" {
		return
	}
	if !t.current.Local {
		if t.annotated {
			t.noteFirst()
		}
		t.current.Offset += size
	}
	switch {
	case len(argv) > 1:
	case bytes.EqualFold(argv[0], []byte("MULTI")):
		t.inMulti = true
	case bytes.EqualFold(argv[0], []byte("EXEC")):
		t.inMulti = false
	}
	if !t.inMulti {
		t.committed = t.current
	}
}

func (t *positionTracker) noteFirst() {
	t.annotated = false
	if t.first == nil {
		t.first = map[string]int64{}
	}
	if _, seen := t.first[t.current.ID]; !seen {
		t.first[t.current.ID] = t.current.Offset
	}
}
