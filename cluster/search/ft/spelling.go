package ft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp"
)

const maxSpellingDistance = 4

// Spelling is a parsed FT.SPELLCHECK. It is immutable.
//
// Each shard calls Index.Spell, and the entry node passes the sum of those statistics to Correct.
type Spelling struct {
	Timeout time.Duration // 0 if the command sets none

	words              []*node // the first leaf of each distinct word, in the order of the query
	distance           int
	included, excluded []string // names of dictionaries
}

// ParseSpelling parses the arguments of FT.SPELLCHECK, starting with the name of the index.
func ParseSpelling(d *Definition, args [][]byte) (*Spelling, error) {
	p, s := newPlanner(d, args), &Spelling{distance: 1}
	for p.more() {
		switch p.keyword() {
		case "DISTANCE":
			s.distance = p.integer(1, maxSpellingDistance)
		case "TERMS":
			names := []*[]string{&s.included, &s.excluded}[p.choice("INCLUDE", "EXCLUDE")]
			*names = append(*names, p.next())
		case "DIALECT", "PARAMS", "TIMEOUT":
			p.commonOption()
		default:
			p.unknown()
		}
	}
	p.verbatim = true
	root, _ := p.parse()
	if p.err != nil {
		return nil, p.err
	}
	seen := map[string]bool{wordTerm: true} // the empty word has no spelling
	root.each(func(n *node) {
		if n.kind == termNode && n.text && !seen[n.terms[0]] {
			seen[n.terms[0]], s.words = true, append(s.words, n)
		}
	})
	s.Timeout = p.r.Timeout
	return s, nil
}

// nearPattern returns the fuzzy term for the corrections of a word, or nil if the word is too long for one.
func (s *Spelling) nearPattern(leaf *node) *node {
	word := leaf.terms[0][len(wordTerm):]
	if len(word) > MaxPatternBytes {
		return nil
	}
	return &node{kind: patternNode, terms: []string{wordTerm}, word: []rune(word), edits: s.distance}
}

// Spell returns this node's share of the statistics for a spelling check. Its terms are the words of the query that a document has, and
// the corrections of the other words, each after the number of its word and a colon.
func (x *Index) Spell(s *Spelling, sc Scope) (*Stats, error) {
	e, stats := &execution{}, &Stats{terms: map[string]int{}}
	e.take(x, sc)
	for _, v := range e.views {
		stats.docs += v.count
	}
	for i := 0; i < len(s.words) && e.err == nil; i++ {
		leaf := s.words[i]
		if e.knows(leaf.terms[0]) {
			stats.terms[leaf.terms[0]] = 1
		} else if pattern := s.nearPattern(leaf); pattern != nil {
			e.countCorrections(pattern, leaf.fields, strconv.Itoa(i)+":", stats.terms)
		}
	}
	return stats, e.err
}

// knows reports whether a document in scope has a term.
func (e *execution) knows(term string) bool {
	for i := 0; i < len(e.views) && e.spend(64) == nil; i++ {
		if list := e.lookup(&e.views[i], term); list != nil && list.documents(&e.views[i], 1) > 0 {
			return true
		}
	}
	return false
}

// countCorrections counts the documents that have each match of a pattern in some fields.
func (e *execution) countCorrections(pattern *node, fields []bool, label string, counts map[string]int) {
	for i := range e.views {
		v := &e.views[i]
		e.scanPattern(pattern, v, func(at int, term []byte) {
			docs := e.documentsIn(fields, v, e.list(v, at))
			if docs == 0 {
				return
			}
			key := label + string(term[len(wordTerm):])
			if counts[key] == 0 {
				e.hold(mapEntryBytes + len(key))
			}
			counts[key] += docs
		})
	}
}

// documentsIn counts the documents that have a term in some text fields, or in any if fields is nil.
func (e *execution) documentsIn(fields []bool, v *view, list postingList) (n int) {
	if e.spend(len(list)) != nil {
		return 0
	} else if fields == nil {
		return list.documents(v, unlimited)
	}
	last := -1
	list.each(v.live, func(doc, at int) {
		if doc != last && fields[e.textID(list.place(at))] {
			n, last = n+1, doc
		}
	})
	return n
}

// Corrections is the answer of FT.SPELLCHECK.
type Corrections struct {
	words []misspelling
	docs  int
	bytes int
}

type misspelling struct {
	word        string
	corrections map[string]int // the documents that have each
}

// Correct combines the statistics of all shards with the dictionaries, which are given by name.
func (s *Spelling) Correct(all *Stats, dictionary func(name string) Dictionary, sc Scope) (*Corrections, error) {
	m, c := &meter{Scope: sc}, &Corrections{docs: max(all.docs, 1)}
	included, excluded := openDictionaries(m, s.included, dictionary), openDictionaries(m, s.excluded, dictionary)
	byLabel := map[string]map[string]int{}
	for i := 0; i < len(s.words) && m.spend(64*len(excluded)) == nil; i++ {
		leaf := s.words[i]
		word := leaf.terms[0][len(wordTerm):]
		if all.terms[leaf.terms[0]] > 0 || slices.ContainsFunc(excluded, func(d Dictionary) bool { return d.has(word) }) {
			continue
		}
		corrections := map[string]int{}
		byLabel[strconv.Itoa(i)], c.words = corrections, append(c.words, misspelling{word, corrections})
		pattern := s.nearPattern(leaf)
		for k := 0; pattern != nil && k < len(included); k++ {
			included[k].eachNear(m, newLevenshtein(pattern.word, pattern.edits), func(near []byte) {
				corrections[string(near)] = 0
				m.hold(mapEntryBytes + len(near))
			})
		}
	}
	for key, docs := range all.terms {
		if label, near, _ := strings.Cut(key, ":"); byLabel[label] != nil {
			byLabel[label][near] = docs
			m.hold(mapEntryBytes + len(near))
		}
	}
	c.bytes = m.held
	return c, m.err
}

func openDictionaries(m *meter, names []string, find func(name string) Dictionary) (found []Dictionary) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		d := find(name)
		if d.Len() == 0 {
			m.fail(fmt.Errorf("Dict does not exist: %.64s", name))
		}
		found = append(found, d)
	}
	return found
}

// Bytes estimates the memory of the answer.
func (c *Corrections) Bytes() int64 { return int64(c.bytes) }

// Write writes the reply. The most frequent correction of a word comes first.
func (c *Corrections) Write(w *resp.Writer) {
	if w.Proto == 3 {
		w.Map(1)
		label(w, "results").Map(len(c.words))
	} else {
		w.Array(len(c.words))
	}
	for _, m := range c.words {
		if w.Proto != 3 {
			w.Array(3)
			w.Simple("TERM")
		}
		w.BulkString(m.word)
		w.Array(len(m.corrections))
		byFrequency := func(a, b string) int { return cmp.Or(m.corrections[b]-m.corrections[a], strings.Compare(a, b)) }
		for _, word := range slices.SortedFunc(maps.Keys(m.corrections), byFrequency) {
			writeCorrection(w, word, float64(m.corrections[word])/float64(c.docs))
		}
	}
}

func writeCorrection(w *resp.Writer, word string, score float64) {
	if w.Proto == 3 {
		w.Map(1)
		w.BulkString(word)
		w.Double(score)
		return
	}
	w.Array(2)
	w.Double(score)
	w.BulkString(word)
}
