package ft

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// shard is an index and the keys that it covers.
type shard struct {
	*Index
	now          int64
	doc          Document
	synonyms     Synonyms
	dictionaries map[string]Dictionary

	mu   sync.Mutex
	data map[string]func() Source // guarded by mu
}

// argv splits a command line as the inline protocol does, and appends arguments.
func argv(line string, more ...string) [][]byte {
	args, _ := resp.SplitArgs([]byte(line), nil)
	for _, s := range more {
		args = append(args, []byte(s))
	}
	return args
}

func newShard(t testing.TB, create string) *shard {
	d, err := ParseCreate(argv(create))
	require.NoError(t, err)
	return &shard{Index: NewIndex(d), now: 1, data: map[string]func() Source{}, dictionaries: map[string]Dictionary{}}
}

// hashOf returns a hash whose first field expires at fieldExpiry, unless that is 0.
func (s *shard) hashOf(expiresAt, fieldExpiry int64, pairs ...string) func() Source {
	limits := value.DefaultLimits()
	h := value.NewHash(nil, &limits)
	for pair := range slices.Chunk(pairs, 2) {
		h.Set([]byte(pair[0]), []byte(pair[1]))
	}
	if fieldExpiry != 0 {
		h.SetExpiry([]byte(pairs[0]), fieldExpiry)
	}
	encoding, payload, object := h.Result()
	return func() Source {
		return Source{Type: value.Hash, Hash: value.HashOf(encoding, payload, object, s.now), ExpiresAt: expiresAt}
	}
}

func jsonOf(text string) func() Source {
	b := new(value.JSONBuilder)
	if _, err := b.Parse([]byte(text), value.JSONFloat64); err != nil {
		return nil
	}
	root := b.Document().Root()
	return func() Source { return Source{Type: value.JSON, JSON: root} }
}

// store writes a key, or deletes it if src is nil, without indexing it.
func (s *shard) store(key string, src func() Source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data[key] = src
}

func (s *shard) set(key string, src func() Source) {
	s.store(key, src)
	if src == nil {
		s.Delete([]byte(key))
		return
	}
	s.def.Extract(&s.doc, []byte(key), slot.OfString(key), src())
	s.Put(&s.doc)
}

func (s *shard) hset(key string, pairs ...string) { s.set(key, s.hashOf(0, 0, pairs...)) }

func (s *shard) settle() {
	for more := true; more; {
		more = s.Maintain()
	}
}

func (s *shard) scope() Scope {
	return Scope{Now: s.now, Load: func(key []byte, read func(Source)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if src := s.data[string(key)]; src != nil {
			read(src())
		}
	}}
}

// parse takes SEARCH or AGGREGATE in place of the name of the index.
func (s *shard) parse(args [][]byte) (*Request, error) {
	parse := ParseSearch
	if len(args) > 0 && string(args[0]) == "AGGREGATE" {
		parse = ParseAggregate
	}
	r, err := parse(s.def, args)
	if err != nil {
		return nil, err
	}
	if options := s.synonyms.Options(r); options != nil {
		return parse(s.def, slices.Concat(args[:2], options, args[2:]))
	}
	return r, nil
}

func (s *shard) spellcheck(t testing.TB, sc Scope, proto int, args [][]byte) (string, error) {
	spelling, err := ParseSpelling(s.def, args)
	if err != nil {
		return "", err
	}
	stats, err := s.Spell(spelling, sc)
	if err != nil {
		return "", err
	}
	corrections, err := spelling.Correct(stats, func(name string) Dictionary { return s.dictionaries[name] }, sc)
	if err != nil {
		return "", err
	}
	return render(readReply(t, proto, corrections.Write)), nil
}

// explain joins the lines with slashes.
func (s *shard) explain(sc Scope, args [][]byte) (string, error) {
	r, err := s.parse(args)
	if err != nil {
		return "", err
	}
	text, err := r.Explain(s.def, sc)
	return strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "/"), err
}

func (s *shard) answer(sc Scope, args [][]byte) (*Answer, error) {
	r, err := s.parse(args)
	if err != nil {
		return nil, err
	}
	result, err := s.Run(r, sc, nil)
	if err != nil {
		return nil, err
	}
	return r.Merge([]*Result{result}, sc)
}

func readReply(t testing.TB, proto int, write func(*resp.Writer)) resp.Value {
	w := resp.NewWriter(nil, proto)
	write(w)
	r := resp.NewReader(bytes.NewReader(w.Bytes()), resp.ReadLimits{})
	v, err := r.ReadValue()
	require.NoError(t, err)
	require.Zero(t, r.Buffered())
	return v
}

func render(v resp.Value) string {
	var items []string
	for _, e := range v.Elems {
		items = append(items, render(e))
	}
	switch v.Kind {
	case resp.KindArray:
		return "[" + strings.Join(items, " ") + "]"
	case resp.KindMap:
		return "{" + strings.Join(items, " ") + "}"
	case resp.KindNull:
		return "nil"
	default:
		return v.Text()
	}
}

// ask returns a RESP2 reply as text, or the error.
func (s *shard) ask(t testing.TB, line string, more ...string) string {
	a, err := s.answer(s.scope(), argv(line, more...))
	if err != nil {
		require.IsType(t, ErrTimeout, err)
		return err.Error()
	}
	return render(readReply(t, 2, a.Write))
}

func blobOf(v ...float64) string {
	var b []byte
	for _, x := range v {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(x)))
	}
	return string(b)
}

func squaredDistance(a, b []float64) (d float64) {
	for i := range a {
		d += (a[i] - b[i]) * (a[i] - b[i])
	}
	return d
}
