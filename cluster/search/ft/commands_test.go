package ft

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func scriptLines(t testing.TB) []string {
	script, err := os.ReadFile("testdata/commands.txt")
	require.NoError(t, err)
	return slices.DeleteFunc(strings.Split(string(script), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

// execute runs a line of testdata/commands.txt.
func (s *shard) execute(t testing.TB, line string) (reply string, err error) {
	line, _, _ = strings.Cut(line, " -> ")
	args, proto := append(argv(line), nil, nil, nil), 2
	name, first, second := string(args[0]), string(args[1]), string(args[2])
	args = args[:len(args)-3]
	if len(args) < 2 {
		return "", nil
	}
	switch name {
	case "CREATE", "ALTER":
		parse := ParseCreate
		if name == "ALTER" {
			parse = s.def.Alter
		}
		d, err := parse(args[1:])
		if err == nil {
			s.Index, s.synonyms = NewIndex(d), Synonyms{}
		}
		return "", err
	case "HSET":
		s.hset(first, newArguments(args[2:len(args)&^1], unlimited).rest...)
		return "", nil
	case "JSON":
		s.set(first, jsonOf(second))
		return "", nil
	case "SYNUPDATE":
		s.synonyms, err = s.synonyms.Update(args[1:])
		return render(readReply(t, 2, s.synonyms.WriteDump)), err
	case "DICTADD", "DICTDEL":
		s.dictionaries[first] = s.dictionaries[first].edit(args[2:], name == "DICTADD")
		return fmt.Sprintf("%s", s.dictionaries[first].Words()), nil
	case "TAGVALS":
		tags, err := s.TagValues(first, s.scope())
		return fmt.Sprintf("%q", tags), err
	case "KEYS":
		args = argv("SEARCH", second, "DIALECT", first, "NOCONTENT", "SORTBY", "__key")
	case "RESP3":
		args, proto = args[1:], 3
	}
	sc := s.scope()
	sc.Deadline = time.Now().Add(time.Minute)
	switch string(args[0]) {
	case "HYBRID":
		return s.hybrid(t, sc, proto, args)
	case "SPELLCHECK":
		return s.spellcheck(t, sc, proto, args)
	case "EXPLAIN":
		return s.explain(sc, args)
	}
	a, err := s.answer(sc, args)
	if err != nil {
		return "", err
	} else if name == "KEYS" {
		return strings.Join(readReply(t, 2, a.Write).Texts()[1:], " "), nil
	}
	for r, _ := s.parse(args); reply == "" || a.Len() > 0; {
		reply += render(readReply(t, proto, func(w *resp.Writer) { a.WriteNext(w, cmp.Or(r.CursorCount, unlimited)) }))
	}
	require.Zero(t, a.Bytes())
	return reply, nil
}

func TestCommands(t *testing.T) {
	for _, size := range []int{1, openDocs} {
		s := newShard(t, "i SCHEMA t TEXT")
		for _, line := range scriptLines(t) {
			s.openDocs = size
			s.settle()
			got, err := s.execute(t, line)
			if err != nil {
				got = err.Error()
			}
			_, want, _ := strings.Cut(line, " -> ")
			assert.Equal(t, want, got, line)
		}
	}
}

func TestInfoKeepsThePositionsThatClientsRead(t *testing.T) {
	s := newShard(t, "i PREFIX 1 p: LANGUAGE dutch SCHEMA t AS u TEXT SORTABLE")
	s.hset("p:1", "t", "x")
	info := s.Info(Scope{})
	info.Add(Info{Docs: 2, Indexing: true, Progress: 0.5})
	info.AllCursors, info.MaxCursors = 5, 9
	write := func(w *resp.Writer) { s.def.WriteInfo(w, info) }
	reply := readReply(t, 2, write).Elems
	for i, want := range map[int]string{
		5: "[key_type HASH prefixes [p:] default_score 1 default_language dutch]", 7: "[[identifier t attribute u type TEXT WEIGHT 1 SORTABLE]]",
		22: "offset_vectors_sz_mb", 34: "offsets_per_term_avg", 36: "offset_bits_per_record_avg",
		9: "3", 41: "1", 43: "0.5", 45: "[segments 1]", 47: "[global_idle 5 global_total 5 index_capacity 9 index_total 0]",
	} {
		assert.Equal(t, want, render(reply[i]))
	}
	assert.Equal(t, "[{identifier t attribute u type TEXT WEIGHT 1 flags [SORTABLE]}]", render(readReply(t, 3, write).Elems[7]))
}

// FuzzCommands replaces one line of the script, and then runs the writes and the next query.
func FuzzCommands(f *testing.F) {
	lines := scriptLines(f)
	for i, line := range lines {
		command, _, _ := strings.Cut(line, " -> ")
		f.Add(uint16(i), command)
	}
	f.Fuzz(func(t *testing.T, at uint16, replacement string) {
		s := newShard(t, "i SCHEMA t TEXT")
		for i, line := range lines {
			query := strings.Contains(line, " -> ") && !strings.HasPrefix(line, "SYNUPDATE") && !strings.HasPrefix(line, "DICT") || strings.HasPrefix(line, "KEYS")
			if i == int(at)%len(lines) {
				line = replacement
			} else if query && i < int(at)%len(lines) {
				continue
			}
			if _, err := s.execute(t, line); err != nil {
				require.IsType(t, ErrTimeout, err)
			}
			if query && i >= int(at)%len(lines) {
				return
			}
		}
	})
}

func FuzzDecode(f *testing.F) {
	s := newShard(f, "i SCHEMA t TEXT n NUMERIC")
	s.hset("k", "t", "x", "n", "1")
	var requests []*Request
	for _, line := range []string{"SEARCH x WITHSCORES", "AGGREGATE * GROUPBY 1 t REDUCE TOLIST 1 t REDUCE QUANTILE 2 n 1 REDUCE FIRST_VALUE 1 n"} {
		r, err := s.parse(argv(line))
		require.NoError(f, err)
		result, err := s.Run(r, s.scope(), nil)
		require.NoError(f, err)
		f.Add(result.Encode())
		requests = append(requests, r)
	}
	f.Add((&Stats{terms: map[string]int{"wx": 1}}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if stats, err := DecodeStats(b); err == nil {
			_, err = s.Run(requests[0], s.scope(), stats)
			require.NoError(t, err)
		}
		for _, r := range requests {
			if result, err := r.DecodeResult(b); err == nil {
				if a, err := r.Merge([]*Result{result}, Scope{}); err == nil {
					a.Write(resp.NewWriter(nil, 3))
					require.Zero(t, a.Bytes())
				}
			}
		}
	})
}

// A panic in a stemmer would stop the server.
func FuzzStemmers(f *testing.F) {
	for _, word := range strings.Fields("generously häusern книгами والكتابات kitaplarımızdan மரங்களில் informações házaknak l'été") {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		for _, l := range languages {
			stem := l.stem(word)
			require.Equal(t, word == "", stem == "", l.name)
			if word != "" && word == fold(word) && l.keepsInitial(word[0]) {
				require.Equal(t, word[0], stem[0], l.name)
			}
		}
	})
}
