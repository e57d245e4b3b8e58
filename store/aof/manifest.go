package aof

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Type is what a file is for.
type Type byte

const (
	Base    Type = 'b' // everything as of one instant
	History Type = 'h' // replaced, to be deleted
	Incr    Type = 'i' // what happened since
)

// File is one line of a manifest.
type File struct {
	Name string
	Seq  int64
	Type Type
}

// Manifest says which files make up the data. The zero value is that of no data at all.
// Invariant: the numbers of Incr ascend.
type Manifest struct {
	Base    *File  // nil: none
	History []File // to be deleted
	Incr    []File

	baseSeq, incrSeq int64 // the highest given so far
	lateHistory      bool  // the parsed text has a history file after an incremental one; no server writes that
}

// maxLine is the longest line of a manifest with its end, as in Redis.
const maxLine = 1024

// The reasons why a manifest is no good, in Redis' words.
var (
	errEmptyManifest = errors.New("Found an empty AOF manifest")
	errLongLine      = errors.New("The AOF manifest file contains too long line")
	errManifest      = errors.New("Invalid AOF manifest file format")
	errPath          = errors.New("File can't be a path, just a filename")
	errTwoBases      = errors.New("Found duplicate base file information")
	errOrder         = errors.New("Found a non-monotonic sequence number")
	errType          = errors.New("Unknown AOF file type")
)

// ManifestError says where a manifest is no good.
type ManifestError struct {
	Line int // from 1; 0: none in particular
	Text string
	Err  error
}

func (e *ManifestError) Error() string {
	if e.Line == 0 {
		return e.Err.Error()
	}
	return fmt.Sprintf("%v (line %d: '%s')", e.Err, e.Line, e.Text)
}

func (e *ManifestError) Unwrap() error { return e.Err }

// ParseManifest reads a manifest. Words it does not know are skipped with their values, so that later
// versions may add some.
func ParseManifest(text []byte) (*Manifest, error) {
	m := &Manifest{}
	if len(text) == 0 {
		return nil, &ManifestError{Err: errEmptyManifest}
	}
	for num := 1; len(text) > 0; num++ {
		line, rest, ended := bytes.Cut(text, []byte("\n"))
		text = rest
		if len(line) > 0 && line[0] == '#' {
			continue
		}
		fail := func(err error) (*Manifest, error) {
			return nil, &ManifestError{Line: num, Text: string(line[:min(len(line), 128)]), Err: err}
		}
		if len(line) >= maxLine || !ended {
			return fail(errLongLine)
		}
		f, err := parseLine(line)
		if err == nil {
			err = m.add(f)
		}
		if err != nil {
			return fail(err)
		}
	}
	return m, nil
}

func parseLine(line []byte) (f File, err error) {
	words, ok := splitWords(line)
	if !ok || len(words) < 6 || len(words)%2 != 0 {
		return f, errManifest
	}
	for i := 0; i < len(words); i += 2 {
		switch val := string(words[i+1]); strings.ToLower(string(words[i])) {
		case "file":
			if f.Name = val; strings.ContainsAny(val, "/\\") || val == "." || val == ".." {
				return f, errPath
			}
		case "seq":
			f.Seq, _ = strconv.ParseInt(val, 10, 64) // 0, which is refused below
		case "type":
			if val != "" {
				f.Type = Type(val[0])
			}
		}
	}
	if f.Name == "" || f.Seq == 0 || f.Type == 0 {
		return f, errManifest
	}
	return f, nil
}

func (m *Manifest) add(f File) error {
	switch f.Type {
	case Base:
		if m.Base != nil {
			return errTwoBases
		}
		m.Base, m.baseSeq = &f, f.Seq
	case History:
		m.History = append(m.History, f)
		m.lateHistory = len(m.Incr) > 0
	case Incr:
		if f.Seq <= m.incrSeq {
			return errOrder
		}
		m.Incr, m.incrSeq = append(m.Incr, f), f.Seq
	default:
		return errType
	}
	return nil
}

// CheckHistory returns a *ManifestError if an incremental file is marked as history although no rewrite can have
// replaced it. The types i and h differ in one bit, and history files are deleted without being loaded.
func (m *Manifest) CheckHistory() error {
	incremental := func(f File) bool { return strings.HasSuffix(f.Name, ".incr.aof") }
	rewritten := slices.ContainsFunc(m.History, func(f File) bool { return !incremental(f) })
	for _, f := range slices.Backward(m.History) {
		if incremental(f) && (!rewritten || m.lateHistory) {
			return &ManifestError{Err: fmt.Errorf("%s has type h, but no rewrite has replaced it: "+
				"change the type to i to load the file, or delete the line", f.Name)}
		}
	}
	return nil
}

// Bytes is the manifest as it stands in its file.
func (m *Manifest) Bytes() []byte {
	var b bytes.Buffer
	line := func(f File) { fmt.Fprintf(&b, "file %s seq %d type %c\n", quoted(f.Name), f.Seq, f.Type) }
	if m.Base != nil {
		line(*m.Base)
	}
	for _, f := range m.History {
		line(f)
	}
	for _, f := range m.Incr {
		line(f)
	}
	return b.Bytes()
}

// Empty reports whether it names no data.
func (m *Manifest) Empty() bool { return m.Base == nil && len(m.Incr) == 0 }

// Files are the files to load, in their order.
func (m *Manifest) Files() []File {
	var all []File
	if m.Base != nil {
		all = append(all, *m.Base)
	}
	return append(all, m.Incr...)
}

// clone is a copy to change.
func (m *Manifest) clone() *Manifest {
	c := *m
	c.lateHistory = false
	if m.Base != nil {
		base := *m.Base
		c.Base = &base
	}
	c.History = append([]File(nil), m.History...)
	c.Incr = append([]File(nil), m.Incr...)
	return &c
}

// addIncr puts a new incremental file behind the others.
func (m *Manifest) addIncr(prefix string) File {
	m.incrSeq++
	f := File{Name: fmt.Sprintf("%s.%d.incr.aof", prefix, m.incrSeq), Seq: m.incrSeq, Type: Incr}
	if slices.ContainsFunc(m.History, func(h File) bool { return h.Name == f.Name }) {
		return m.addIncr(prefix) // DropHistory would delete the file
	}
	m.Incr = append(m.Incr, f)
	return f
}

// addBase puts a new base in the place of the present one.
func (m *Manifest) addBase(prefix string, rdb bool) File {
	if m.Base != nil {
		old := *m.Base
		old.Type = History
		m.History = append([]File{old}, m.History...)
	}
	m.baseSeq++
	suffix := "aof"
	if rdb {
		suffix = "rdb"
	}
	m.Base = &File{Name: fmt.Sprintf("%s.%d.base.%s", prefix, m.baseSeq, suffix), Seq: m.baseSeq, Type: Base}
	return *m.Base
}

// retire makes history of the incremental files before number keep.
func (m *Manifest) retire(keep int64) {
	var kept []File
	for _, f := range m.Incr {
		if f.Seq >= keep {
			kept = append(kept, f)
			continue
		}
		f.Type = History
		m.History = append(m.History, f)
	}
	m.Incr = kept
}

// splitWords splits a line by the rules of resp.SplitArgs, with two exceptions.
func splitWords(line []byte) (words [][]byte, ok bool) {
	if bytes.IndexByte(line, 0) >= 0 { // damage; SplitArgs would ignore the rest, which may name other files
		return nil, false
	}
	words, ok = resp.SplitArgs(line, nil)
	if !ok && bytes.IndexByte(line, '"') < 0 { // Redis does not quote a name because of an apostrophe
		return bytes.Fields(line), true
	}
	return words, ok
}

// quoted is a name as a word of a line.
func quoted(s string) string {
	needsQuotes := func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '"' || c == '\'' || c == '\\' }
	if s != "" && !strings.ContainsFunc(s, needsQuotes) {
		return s
	}
	return string(resp.AppendQuoted(nil, []byte(s)))
}
