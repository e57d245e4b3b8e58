package ft

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func editDistance(a, b []rune) int {
	costs := make([]int, len(a)+1)
	for i := range costs {
		costs[i] = i
	}
	for _, r := range b {
		diagonal := costs[0]
		costs[0]++
		for i := range a {
			if a[i] != r {
				diagonal++
			}
			diagonal, costs[i+1] = costs[i+1], min(diagonal, costs[i]+1, costs[i+1]+1)
		}
	}
	return costs[len(a)]
}

func randomWord(random *rand.Rand, letters []string, least, most int) (word string) {
	for range least + random.IntN(most-least+1) {
		word += letters[random.IntN(len(letters))]
	}
	return word
}

func TestPatternsMatchLikeAScanOfAllWords(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(1, 2)), []string{"a", "b", "c", "z", "é", "€", "\xe2", "\x82", "\xff", "\ufffd"}
	s := newShard(t, "i STOPWORDS 0 SCHEMA t TEXT NOSTEM WITHSUFFIXTRIE g TAG WITHSUFFIXTRIE h TAG")
	s.openDocs = 700
	words := make([]string, 2400)
	for i := range words {
		words[i] = randomWord(random, letters[:4+i%7], 1, 6)
		s.hset(fmt.Sprint(i), "t", words[i], "g", words[i], "h", words[i])
	}
	s.settle()
	for i := range 150 {
		word, edits := randomWord(random, letters[:4+i%7], 1, 7), 1+i%3
		check := func(query string, matches func(string) bool) {
			n := len(slices.DeleteFunc(slices.Clone(words), func(w string) bool { return !matches(w) }))
			require.Equal(t, fmt.Sprint("[", n, "]"), s.ask(t, "SEARCH", query, "LIMIT", "0", "0", "DIALECT", "2"), "%q", query)
		}
		check(strings.Repeat("%", edits)+word+strings.Repeat("%", edits), func(w string) bool { return editDistance([]rune(word), []rune(w)) <= edits })
		for _, form := range []string{"%s", "@g:{%s}", "@h:{%s}"} {
			check(fmt.Sprintf(form, "*"+word), func(w string) bool { return strings.HasSuffix(w, word) })
			check(fmt.Sprintf(form, "*"+word+"*"), func(w string) bool { return strings.Contains(w, word) })
			check(fmt.Sprintf(form, "w'a*"+word+"'"), func(w string) bool { return matchWildcard("a*"+word, []byte(w)) })
		}
	}
}

// The steps that a query spends stand for its CPU time.
func TestPatternsSkipMostOfTheDictionary(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(1, 2)), strings.Split("abcdefghijklmnop", "")
	s := newShard(t, "i SCHEMA t TEXT NOSTEM WITHSUFFIXTRIE")
	s.openDocs = 1
	var text []string
	for range 50000 {
		text = append(text, randomWord(random, letters, 8, 8))
	}
	s.hset("k", "t", strings.Join(text, " "))
	s.settle()
	steps := func(query string) int {
		r, err := s.parse(argv("SEARCH", query, "DIALECT", "2"))
		require.NoError(t, err)
		e := &execution{request: r}
		e.take(s.Index, s.scope())
		e.untilClock = unlimited
		require.NotEmpty(t, e.expand(r.root, &e.views[0]), query)
		return unlimited - e.untilClock
	}
	scan := steps("w'?" + text[0][1:3] + "?" + text[0][4:6] + "??'")
	for _, query := range []string{"%x" + text[0][1:] + "%", "*" + text[0][3:], "*" + text[0][2:6] + "*"} {
		assert.Less(t, steps(query), scan/5, query)
	}
}

func TestOptionsThatAffectScores(t *testing.T) {
	s := newShard(t, "i NOFREQS SCHEMA t TEXT g TAG")
	s.hset("a", "t", "oak elm", "g", "plain")
	s.hset("b", "t", "oak oak", "g", "plain")
	s.hset("c", "t", "oak elm", "g", "featured")
	for query, want := range map[string]string{
		"oak":                     "[3 a b c]",
		"oak @g:{plain|featured}": "[3 a b c]",
		"oak ~@g:{featured}":      "[3 c a b]",
		"~@g:{feat*}":             "[3 c a b]",
		"(@g:{featured})=>{$weight:10} | @g:{plain}":  "[3 c a b]",
		"(@g:{featured})=>{$weight:0.1} | @g:{plain}": "[3 a b c]",
	} {
		assert.Equal(t, want, s.ask(t, "SEARCH", query, "NOCONTENT", "DIALECT", "2"), query)
	}
	assert.Equal(t, "[3 [__score 1]]", s.ask(t, "AGGREGATE ~@g:{featured} SCORER TFIDF ADDSCORES APPLY @__score>0 AS __score SORTBY 2 @__score DESC MAX 1"))
}
