package archive

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// AllDatabases is the database of a FLUSHALL.
const AllDatabases = -1

// Record is one change in the log. Exactly one of Argv, Flush, State and KeyGroups is set.
type Record struct {
	Tick      Tick
	DB        int      // of Argv
	Argv      []string // a write as a replica would get it; the name is in upper case
	Flush     *Flush
	State     *State
	KeyGroups *KeyGroups
}

// KeyGroups are the source's key groups from its record on.
type KeyGroups struct {
	Groups *slot.Groups `json:"key_groups,omitempty"`
}

// Flush deletes the keys that one shard of the source had.
type Flush struct {
	DB     int          `json:"db"`
	Slots  Ranges       `json:"slots"`
	Groups *slot.Groups `json:"key_groups,omitempty"` // by which the keys are in Slots
}

// SlotSet returns Slots as a set.
func (f *Flush) SlotSet() slot.Set { return f.Slots.set() }

// State is a cluster's users, settings, libraries and search definitions. It replaces the previous state.
type State struct {
	Shared    []Item   `json:"shared,omitempty"`
	Libraries [][]byte `json:"libraries,omitempty"` // their code, sorted by name
	// Indexes is absent if the archiver cannot read the definitions. The earlier ones then remain.
	Indexes json.RawMessage `json:"indexes,omitempty"`
}

// The first byte of a record.
const (
	tagTick    = 'T'
	tagCommand = 'C'
	tagFlush   = 'F'
	tagState   = 'S'
	tagGroups  = 'G'
)

const recordBuffer = 64 << 10

// recordWriter encodes records. Its buffer retains the first error.
type recordWriter struct {
	out   *bufio.Writer
	tick  Tick
	bytes int64 // approximate
}

func (w *recordWriter) number(n int64) {
	_, _ = w.out.Write(binary.AppendUvarint(w.out.AvailableBuffer(), uint64(n)))
}

func (w *recordWriter) begin(tag byte, n int64) {
	_ = w.out.WriteByte(tag)
	w.number(n)
}

func (w *recordWriter) write(r *Record) (err error) {
	if r.Tick != w.tick {
		w.tick = r.Tick
		w.begin(tagTick, int64(r.Tick))
	}
	tag, words := byte(tagCommand), r.Argv
	if words == nil {
		var text []byte
		switch {
		case r.State != nil:
			tag = tagState
			text, err = json.Marshal(r.State)
		case r.KeyGroups != nil:
			tag = tagGroups
			text, err = json.Marshal(r.KeyGroups)
		default:
			tag = tagFlush
			text, err = json.Marshal(r.Flush)
		}
		words = []string{string(text)}
		if err != nil {
			return err
		}
	}
	w.begin(tag, int64(r.DB))
	w.number(int64(len(words)))
	for _, word := range words {
		w.number(int64(len(word)))
		w.bytes += int64(len(word)) + 2
		_, err = w.out.WriteString(word)
	}
	return err
}

var errRecord = errors.New("a record is malformed")

// recordReader decodes records. After an error, its methods return zero values.
type recordReader struct {
	in   *bufio.Reader
	tick Tick
	err  error
}

func (r *recordReader) number(limit int64) int64 {
	var n uint64
	if r.err == nil {
		n, r.err = binary.ReadUvarint(r.in)
		if n > uint64(limit) {
			n, r.err = 0, errRecord
		}
	}
	return int64(n)
}

// word allocates a long string only once its first bytes have arrived.
func (r *recordReader) word() string {
	var word strings.Builder
	for left := int(r.number(math.MaxInt32)); left > 0 && r.err == nil; {
		var part []byte
		part, r.err = r.in.Peek(min(left, r.in.Size()))
		if r.err == nil {
			word.Grow(left)
			word.Write(part)
			left -= len(part)
			_, _ = r.in.Discard(len(part))
		}
	}
	return word.String()
}

// next returns io.EOF only between two records.
func (r *recordReader) next() (rec Record, _ error) {
	tag, err := r.in.ReadByte()
	if err != nil {
		return rec, err
	}
	if tag == tagTick {
		previous := r.tick
		r.tick = Tick(r.number(math.MaxInt64))
		if r.err == nil && r.tick <= previous {
			return rec, errRecord
		} else if r.err == nil {
			tag, r.err = r.in.ReadByte()
		}
	}
	rec.Tick, rec.DB = r.tick, int(r.number(store.MaxDatabases-1))
	count := int(r.number(math.MaxInt32))
	words := make([]string, 0, min(count, 1024))
	for len(words) < count && r.err == nil {
		words = append(words, r.word())
	}
	switch {
	case r.err == io.EOF:
		return rec, io.ErrUnexpectedEOF
	case r.err != nil:
		return rec, r.err
	case count == 0 || r.tick == 0:
		return rec, errRecord
	case tag == tagCommand:
		rec.Argv = words
	case tag == tagState:
		rec.State = new(State)
		err = json.Unmarshal([]byte(words[0]), rec.State)
	case tag == tagGroups:
		rec.KeyGroups = new(KeyGroups)
		err = json.Unmarshal([]byte(words[0]), rec.KeyGroups)
	case tag == tagFlush:
		f := new(Flush)
		rec.Flush, err = f, json.Unmarshal([]byte(words[0]), f)
		if !f.Slots.valid() || f.DB < AllDatabases || f.DB >= store.MaxDatabases {
			err = errRecord
		}
	default:
		err = fmt.Errorf("a record has the unknown tag %q", tag)
	}
	return rec, err
}
