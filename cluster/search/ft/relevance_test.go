package ft

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// frequencies counts a document's words by the weights of their fields.
func (d *modelDoc) frequencies() map[string]float64 {
	all := map[string]float64{}
	for _, word := range slices.Concat(d.title, d.title, d.body) {
		all[word]++
	}
	return all
}

func (m *model) containing(word string) (n float64) {
	for _, d := range m.docs {
		n += min(d.frequencies()[word], 1)
	}
	return n
}

// checkScorers compares the scores of a word with their formulas, and those of any query with the scores on one shard.
func (m *model) checkScorers(c condition, word string) {
	idf := math.Floor(math.Log2(1 + float64(len(m.docs))/m.containing(word)))
	for _, name := range []string{"TFIDF", "TFIDF.DOCNORM", "DISMAX"} {
		for pair := range slices.Chunk(m.gather("SEARCH", word, "NOCONTENT WITHSCORES SCORER "+name).Texts()[1:], 2) {
			all, peak, length := m.docs[pair[0]].frequencies(), 0.0, 0.0
			for _, f := range all {
				peak, length = max(peak, f), length+f
			}
			want := map[string]float64{"TFIDF": all[word] * idf / peak, "TFIDF.DOCNORM": all[word] * idf / length, "DISMAX": all[word]}[name]
			got, _ := parseNumber(pair[1])
			require.InEpsilon(m.t, want, got, 1e-9, name)
		}
		options := "WITHSCORES HIGHLIGHT SUMMARIZE LEN 3 SCORER " + name
		require.Equal(m.t, m.shards[1].ask(m.t, `SEARCH "`+strings.ReplaceAll(c.query, `"`, `\"`)+`" `+options+" DIALECT 2 PARAMS 2 q", blobOf(m.target...)),
			render(m.gather("SEARCH", c.query, options)), "%s depends on placement: %s", name, c.query)
	}
}

// checkSpelling asks each shard for a third of the slots.
func (m *model) checkSpelling(word string) {
	wrong := "x" + word[1:]
	spelling, err := ParseSpelling(m.shards[0].def, argv("i", word+" "+wrong))
	require.NoError(m.t, err)
	var sum Stats
	for i, s := range m.shards {
		sc, slots := s.scope(), slot.SetOf(slot.Range{First: slot.Slot(i * slot.Count / 3), Last: slot.Slot((i+1)*slot.Count/3 - 1)})
		sc.Slots = &slots
		stats, err := s.Spell(spelling, sc)
		require.NoError(m.t, err)
		sum.Add(stats)
	}
	corrections, err := spelling.Correct(&sum, nil, Scope{})
	require.NoError(m.t, err)
	want := fmt.Sprintf("[[TERM %s []] [TERM %s []]]", word, wrong)
	if n := m.containing(word); n > 0 {
		want = fmt.Sprintf("[[TERM %s [[%v %s]]]]", wrong, n/float64(len(m.docs)), word)
	}
	require.Equal(m.t, want, render(readReply(m.t, 2, corrections.Write)))
}

func TestNormsFollowAnOpenSegmentAndAreCounted(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT")
	const query = "SEARCH oak SCORER TFIDF.DOCNORM WITHSCORES NOCONTENT"
	s.hset("a", "t", "oak elm")
	before, _ := s.Memory()
	require.Equal(t, "[1 a 0.5]", s.ask(t, query))
	after, _ := s.Memory()
	require.Greater(t, after, before)
	s.hset("b", "t", "oak elm elm ash")
	require.Equal(t, "[2 a 0.5 b 0.25]", s.ask(t, query))
}

func TestMarkupStopsAtTheMemoryLimit(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT")
	s.hset("a", "t", strings.Repeat("oak ", 1000))
	for _, options := range []string{"HIGHLIGHT TAGS x", "SUMMARIZE LEN 1 FRAGS 1000 SEPARATOR"} {
		sc, held := s.scope(), int64(0)
		sc.Reserve = func(bytes int64) error {
			held += bytes
			if held > 1<<20 {
				return ErrResultSize
			}
			return nil
		}
		_, err := s.answer(sc, argv("SEARCH oak "+options, strings.Repeat("x", 1<<16)))
		require.Equal(t, ErrResultSize, err, options)
	}
}

// A highlighted text is the text with tags, and a summary consists of whole characters.
func FuzzMarkup(f *testing.F) {
	f.Add("The oaks,  an x\\-ray oak\\ \tand élan", "oak|él*", uint8(2), uint8(3))
	f.Add(strings.Repeat("木", 40)+".oak."+strings.Repeat("🌳", 40), "%oa%", uint8(1), uint8(1))
	f.Add(strings.Repeat("木", 40), "*", uint8(1), uint8(1))
	f.Fuzz(func(t *testing.T, text, query string, words, fragments uint8) {
		if strings.Contains(text, "\x01") {
			return
		}
		s := newShard(t, "i SCHEMA t TEXT")
		s.hset("k", "t", text)
		shown := func(options string) (string, bool) {
			a, err := s.answer(s.scope(), slices.Concat(argv("SEARCH", query), argv(`RETURN 1 t HIGHLIGHT TAGS "\x01" "\x01" `+options)))
			if err != nil || a.Len() == 0 {
				return "", false
			}
			return readReply(t, 2, a.Write).Elems[2].Elems[1].Text(), true
		}
		if highlighted, found := shown(""); found {
			require.Equal(t, text, strings.ReplaceAll(highlighted, "\x01", ""))
			summary, _ := shown(fmt.Sprint("SUMMARIZE LEN ", words, " FRAGS ", fragments))
			require.Zero(t, strings.Count(summary, "\x01")%2)
			require.True(t, !utf8.ValidString(text) || utf8.ValidString(highlighted) && utf8.ValidString(summary), "%q", summary)
		}
	})
}

func TestHighlightRefusesAnOversizedValueBeforeBuildingIt(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT")
	s.hset("k", "t", strings.Repeat("oak ", 10_000))
	var start, end runtime.MemStats
	runtime.ReadMemStats(&start)
	_, err := s.answer(s.scope(), argv("SEARCH oak HIGHLIGHT TAGS x", strings.Repeat("y", 100_000)))
	runtime.ReadMemStats(&end)
	require.ErrorContains(t, err, "limit")
	require.Less(t, end.TotalAlloc-start.TotalAlloc, uint64(32<<20))
}
