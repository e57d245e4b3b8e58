package ft

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// wordOverhead is what the limits add to the length of each word of Synonyms and of a Dictionary.
const wordOverhead = 6

// synonymsOption gives a query the synonyms of one word: the word, a count and the synonyms.
const synonymsOption = "_SYNONYMS"

// Synonyms holds the synonym groups of an index. It is immutable, and the zero value is empty. Only queries use synonyms, so a change
// rebuilds nothing.
type Synonyms struct {
	groups pairSet // of each word
	words  pairSet // of each group
	bytes  int
}

// Update returns s with the arguments of FT.SYNUPDATE that follow the index: a group, and the words that join it.
func (s Synonyms) Update(args [][]byte) (Synonyms, error) {
	a := newArguments(args, MaxRequestBytes)
	group := a.next()
	a.accept("SKIPINITIALSCAN")
	var members []pair
	for a.more() {
		members = append(members, pair{fold(a.next()), group})
	}
	return s.with(members), a.err
}

// ParseSynonyms reverses Synonyms.Args.
func ParseSynonyms(args [][]byte) (Synonyms, error) {
	a := newArguments(args, MaxRequestBytes)
	var members []pair
	for a.more() {
		word := fold(a.next())
		for _, group := range a.list() {
			members = append(members, pair{word, group})
		}
	}
	return Synonyms{}.with(members), a.err
}

// pair is a word with one of its groups, or a group with one of its words.
type pair struct{ key, value string }

func (a pair) compare(b pair) int {
	return cmp.Or(strings.Compare(a.key, b.key), strings.Compare(a.value, b.value))
}

type pairSet = sortedSet[pair]

// valuesOf returns the sorted values of a key.
func valuesOf(set pairSet, key string) (values []string) {
	for p := range set.from(pair{key: key}) {
		if p.key != key {
			break
		}
		values = append(values, p.value)
	}
	return values
}

// with returns s with more pairs of a word and a group.
func (s Synonyms) with(members []pair) Synonyms {
	s.groups, members = s.groups.edit(members, true)
	for i, m := range members {
		s.bytes += len(m.key) + len(m.value) + 3*wordOverhead
		members[i] = pair{m.value, m.key}
	}
	s.words, _ = s.words.edit(members, true)
	return s
}

// all returns the words in order, each with its groups. The list is valid until the next one.
func (s Synonyms) all() iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		var word string
		var groups []string
		for p := range s.groups.all() {
			if len(groups) > 0 && p.key != word {
				if !yield(word, groups) {
					return
				}
				groups = groups[:0]
			}
			word, groups = p.key, append(groups, p.value)
		}
		if len(groups) > 0 {
			yield(word, groups)
		}
	}
}

// Bytes is the size that counts toward the limit of the definitions. It is 0 if there are no synonyms.
func (s Synonyms) Bytes() int { return s.bytes }

// Equal reports whether both have the same groups.
func (s Synonyms) Equal(other Synonyms) bool { return s.groups.equal(other.groups) }

// Args returns each word, followed by the number of its groups and their names.
func (s Synonyms) Args() (args [][]byte) {
	for word, groups := range s.all() {
		args = appendList(append(args, []byte(word)), groups)
	}
	return args
}

func appendList(args [][]byte, items []string) [][]byte {
	args = append(args, []byte(strconv.Itoa(len(items))))
	for _, item := range items {
		args = append(args, []byte(item))
	}
	return args
}

// WriteDump writes the reply of FT.SYNDUMP.
func (s Synonyms) WriteDump(w *resp.Writer) {
	words := 0
	for range s.all() {
		words++
	}
	w.Map(words)
	for word, groups := range s.all() {
		w.BulkString(word)
		writeStrings(w, groups)
	}
}

// Options returns the arguments that give a request the synonyms of its words, or nil if they have none. The entry node adds them to the
// command, so that all shards and all windows of a cursor use the same synonyms.
func (s Synonyms) Options(r *Request) (options [][]byte) {
	if s.bytes == 0 {
		return nil
	}
	seen, total := map[string]bool{}, 0
	r.root.each(func(n *node) {
		if !n.expands || seen[n.terms[0]] || total > MaxQueryTerms { // the parser refuses the query at that total
			return
		}
		seen[n.terms[0]] = true
		word := n.terms[0][len(wordTerm):]
		if others := s.of(word); len(others) > 0 {
			options, total = appendList(append(options, []byte(synonymsOption), []byte(word)), others), total+len(others)
		}
	})
	return options
}

// of returns the other words of a word's groups.
func (s Synonyms) of(word string) (others []string) {
	for _, group := range valuesOf(s.groups, word) {
		others = append(others, valuesOf(s.words, group)...)
	}
	slices.Sort(others)
	return slices.DeleteFunc(slices.Compact(others), func(other string) bool { return other == word })
}
