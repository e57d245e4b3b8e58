package ft

import (
	"maps"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

// wordOverhead is what the limits add to the length of each word of Synonyms and of a Dictionary.
const wordOverhead = 6

// synonymsOption gives a query the synonyms of one word: the word, a count and the synonyms.
const synonymsOption = "_SYNONYMS"

// Synonyms holds the synonym groups of an index. It is immutable, and the zero value is empty. Only queries use synonyms, so a change
// rebuilds nothing.
type Synonyms struct {
	groups map[string][]string // of each word, sorted
	words  map[string][]string // of each group, sorted
	bytes  int
}

// Update returns s with the arguments of FT.SYNUPDATE that follow the index: a group, and the words that join it.
func (s Synonyms) Update(args [][]byte) (Synonyms, error) {
	a := newArguments(args, MaxRequestBytes)
	group := a.next()
	a.accept("SKIPINITIALSCAN")
	var members []membership
	for a.more() {
		members = append(members, membership{fold(a.next()), group})
	}
	return s.with(members), a.err
}

// ParseSynonyms reverses Synonyms.Args.
func ParseSynonyms(args [][]byte) (Synonyms, error) {
	a := newArguments(args, MaxRequestBytes)
	var members []membership
	for a.more() {
		word := fold(a.next())
		for _, group := range a.list() {
			members = append(members, membership{word, group})
		}
	}
	return Synonyms{}.with(members), a.err
}

type membership struct{ word, group string }

func (s Synonyms) with(members []membership) Synonyms {
	groups, words := map[string][]string{}, map[string][]string{}
	for _, m := range members {
		groups[m.word] = append(groups[m.word], m.group)
		words[m.group] = append(words[m.group], m.word)
	}
	next := Synonyms{groups: mergeLists(s.groups, groups), words: mergeLists(s.words, words), bytes: s.bytes}
	for word := range groups {
		next.bytes += entryBytes(word, next.groups[word]) - entryBytes(word, s.groups[word])
	}
	return next
}

// mergeLists returns the union of two maps of sets. It does not change old.
func mergeLists(old, added map[string][]string) map[string][]string {
	merged := make(map[string][]string, len(old)+len(added))
	maps.Copy(merged, old)
	for key, list := range added {
		list = append(list, old[key]...)
		slices.Sort(list)
		merged[key] = slices.Clone(slices.Compact(list))
	}
	return merged
}

func entryBytes(word string, groups []string) (n int) {
	for _, group := range groups {
		n += len(word) + len(group) + 3*wordOverhead
	}
	return n
}

// Bytes is the size that counts toward the limit of the definitions. It is 0 if there are no synonyms.
func (s Synonyms) Bytes() int { return s.bytes }

// Equal reports whether both have the same groups.
func (s Synonyms) Equal(other Synonyms) bool {
	return s.bytes == other.bytes && maps.EqualFunc(s.words, other.words, slices.Equal)
}

// Args returns each word, followed by the number of its groups and their names.
func (s Synonyms) Args() (args [][]byte) {
	for _, word := range slices.Sorted(maps.Keys(s.groups)) {
		args = appendList(append(args, []byte(word)), s.groups[word])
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
	w.Map(len(s.groups))
	for _, word := range slices.Sorted(maps.Keys(s.groups)) {
		w.BulkString(word)
		writeStrings(w, s.groups[word])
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
	for _, group := range s.groups[word] {
		others = append(others, s.words[group]...)
	}
	slices.Sort(others)
	return slices.DeleteFunc(slices.Compact(others), func(other string) bool { return other == word })
}
