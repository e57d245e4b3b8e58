package ft

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
)

const defaultStopWords = "a an and are as at be but by for if in into is it no not of on or such that the their then there these they " +
	"this to was will with"

func wordSet(words []string) map[string]bool {
	set := map[string]bool{}
	for _, w := range words {
		set[fold(w)] = true
	}
	return set
}

type language struct {
	name    string
	stemmer func(*snowballstem.Env) bool
}

var languages = []language{
	{"arabic", arabic.Stem}, {"danish", danish.Stem}, {"dutch", dutch.Stem}, {"english", english.Stem},
	{"finnish", finnish.Stem}, {"french", french.Stem}, {"german", german.Stem}, {"hungarian", hungarian.Stem},
	{"irish", irish.Stem}, {"italian", italian.Stem}, {"norwegian", norwegian.Stem}, {"portuguese", portuguese.Stem},
	{"romanian", romanian.Stem}, {"russian", russian.Stem}, {"spanish", spanish.Stem}, {"swedish", swedish.Stem},
	{"tamil", tamil.Stem}, {"turkish", turkish.Stem},
}

func findLanguage(name string) *language {
	if i := slices.IndexFunc(languages, func(l language) bool { return strings.EqualFold(l.name, name) }); i >= 0 {
		return &languages[i]
	}
	return nil
}

func parseLanguage(a *arguments) *language {
	name := a.next()
	l := findLanguage(name)
	if l == nil {
		a.fail(Unsupported("LANGUAGE " + name))
	}
	return l
}

// minStemBytes is the length from which a document's words are also indexed by their stems.
const minStemBytes = 4

// maxStemBytes is the length beyond which a word is its own stem.
const maxStemBytes = 128

// keepsInitial reports whether each word that starts with a byte has a stem that starts with it too.
func (l *language) keepsInitial(c byte) bool { return c-'a' < 26 && l.name != "irish" }

func (l *language) stem(word string) string {
	if len(word) > maxStemBytes || !utf8.ValidString(word) {
		return word
	}
	env := snowballstem.NewEnv(word)
	l.stemmer(env)
	return cmp.Or(env.Current(), word)
}

func isWordByte(c byte) bool {
	return (c|0x20)-'a' < 26 || c-'0' < 10 || c == '_' || c >= utf8.RuneSelf
}

// appendFolded appends s in lower case. Invalid UTF-8 is kept, so that different binary tags stay different.
func appendFolded(dst, s []byte) []byte {
	for len(s) > 0 {
		r, n := utf8.DecodeRune(s)
		switch {
		case n > 1:
			dst = utf8.AppendRune(dst, unicode.ToLower(r))
		case s[0]-'A' < 26:
			dst = append(dst, s[0]|0x20)
		default:
			dst = append(dst, s[0])
		}
		s = s[n:]
	}
	return dst
}

func fold(s string) string { return string(appendFolded(nil, []byte(s))) }

// eachWord visits the words of a text, unescaped and folded, without the stop words. start and end are offsets in the text.
func (d *Definition) eachWord(text []byte, visit func(word []byte, start, end int)) {
	raw, word := make([]byte, 0, 32), make([]byte, 0, 32)
	for i, start := 0, 0; i <= len(text); i++ {
		switch {
		case i < len(text) && isWordByte(text[i]):
			raw = append(raw, text[i])
		case i+1 < len(text) && text[i] == '\\':
			i++
			raw = append(raw, text[i])
		case len(raw) > 0:
			word, raw = appendFolded(word[:0], raw), raw[:0]
			if !d.stopWords[string(word)] {
				visit(word, start, i)
			}
			start = i + 1
		default:
			start = i + 1
		}
	}
}

// matchWildcard matches a pattern with *, ? and backslash escapes. Unlike in a glob, ? is a whole character and [ is literal.
func matchWildcard(pattern string, s []byte) bool {
	p, star, from := 0, -1, 0
	for i := 0; i < len(s); {
		literal := p
		if p+1 < len(pattern) && pattern[p] == '\\' {
			literal++
		}
		switch more := p < len(pattern); {
		case more && pattern[p] == '*':
			p, star, from = p+1, p+1, i
		case more && pattern[p] == '?':
			_, n := utf8.DecodeRune(s[i:])
			p, i = p+1, i+n
		case more && pattern[literal] == s[i]:
			p, i = literal+1, i+1
		case star < 0:
			return false
		default:
			_, n := utf8.DecodeRune(s[from:])
			p, i, from = star, from+n, from+n
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
