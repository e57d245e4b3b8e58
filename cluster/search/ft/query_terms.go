package ft

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// textOperand parses a word, a phrase or a pattern.
func (p *queryParser) textOperand() *node {
	p.searchable(p.field, Text)
	switch c := p.peek(); {
	case c == '"' || c == '\'' || strings.HasPrefix(p.input, `*"`):
		suffix, raw := p.cut("*"), p.quoted()
		if prefix := p.cut("*"); prefix || suffix {
			return p.textLeaf(affix(wordTerm, fold(unescape(raw)), prefix, suffix))
		}
		return p.phrase(raw)
	case c == '%':
		return p.fuzzy()
	case p.atWildcard():
		return p.textLeaf(p.wildcard(wordTerm, fold))
	}
	isParam := strings.HasPrefix(p.input, "$")
	suffix, word := p.cut("*"), fold(p.word())
	if prefix := p.cut("*"); prefix || suffix {
		return p.textLeaf(affix(wordTerm, word, prefix, suffix))
	} else if isParam { // dropping a stop word would let the value remove the condition
		return p.wordLeaf(word, p.verbatim)
	}
	run := []*node{p.unlessStopWord(word)}
	for p.dialect == 1 && p.peek() != 0 && startsWord(p.input) {
		before := p.input
		word = fold(p.name())
		if p.cut("*") {
			p.input = before
			break
		}
		run = append(run, p.unlessStopWord(word))
	}
	return p.combine(andNode, run...)
}

func (p *queryParser) textLeaf(n node) *node {
	n.text, n.fields = true, p.fields
	if !slices.Contains(p.def.trigrams, wordTerm) {
		n.literal = ""
	}
	return p.add(n)
}

func (p *queryParser) unlessStopWord(word string) *node {
	if p.def.stopWords[word] && !p.keepStopWords {
		return nil
	}
	return p.wordLeaf(word, p.verbatim)
}

func (p *queryParser) wordLeaf(word string, verbatim bool) *node {
	if p.err != nil {
		return nil
	}
	terms := append(make([]string, 0, 3), wordTerm+word)
	stemmed := func(f Field) bool { return f.Type == Text && !f.has(noStem) && (p.fields == nil || p.fields[f.textID]) }
	if word == "" {
		p.requireEmpty()
	} else if !verbatim && slices.ContainsFunc(p.def.Fields, stemmed) {
		stem := p.language.stem(word)
		terms = append(terms, stemTerm+stem)
		if stem != word {
			terms = append(terms, wordTerm+stem)
		}
	}
	n := node{kind: termNode, terms: terms, expands: !verbatim}
	if synonyms := p.synonyms[word]; n.expands && len(synonyms) > 0 {
		p.countTerms(len(synonyms))
		for _, other := range synonyms {
			n.terms, n.blended = append(n.terms, wordTerm+other), true
		}
	}
	return p.textLeaf(n)
}

func (p *queryParser) requireEmpty() {
	if p.field != nil && !p.field.has(indexEmpty) {
		p.fail(errors.New("Use `INDEXEMPTY` in field creation in order to index and query for empty strings"))
	}
}

func (p *queryParser) phrase(raw string) *node {
	if raw == "" {
		return p.wordLeaf("", true)
	}
	var words []*node
	p.def.eachWord([]byte(raw), func(word []byte, _, _ int) { words = append(words, p.wordLeaf(string(word), true)) })
	n := p.combine(andNode, words...)
	if n != nil {
		n.slop, n.inOrder = 0, true
	}
	return n
}

func (p *queryParser) pattern(s string) string {
	if len(s) > MaxPatternBytes {
		p.fail(errLimit("the length of a pattern", MaxPatternBytes))
	}
	return s
}

func (p *queryParser) fuzzy() *node {
	edits := 0
	for edits < 3 && p.take("%") {
		edits++
	}
	word := []rune(p.pattern(fold(p.word())))
	for range edits {
		p.expect("%")
	}
	return p.textLeaf(node{kind: patternNode, terms: []string{wordTerm}, word: word, edits: edits})
}

func (p *queryParser) atWildcard() bool {
	return p.dialect > 1 && (strings.HasPrefix(p.input, "w'") || strings.HasPrefix(p.input, `w"`))
}

func (p *queryParser) wildcard(space string, normalize func(string) string) node {
	p.input = p.input[1:]
	pattern := p.quoted()
	if name, ok := strings.CutPrefix(pattern, "$"); ok {
		pattern = p.param(name)
	}
	pattern = p.pattern(normalize(pattern))
	fixed := strings.IndexAny(pattern+"*", `*?\`)
	accept := func(rest []byte) bool { return matchWildcard(pattern[fixed:], rest) }
	n := node{kind: patternNode, terms: []string{space + pattern[:fixed]}, accept: accept, literal: wildcardLiteral(pattern)}
	n.description = "WILDCARD{" + pattern + "}"
	return n
}

// affix matches the terms that start with s, end with it or, if both are set, contain it.
func affix(space, s string, prefix, suffix bool) node {
	if !suffix {
		return node{kind: patternNode, terms: []string{space + s}}
	}
	test, part := bytes.HasSuffix, []byte(s)
	n := node{kind: patternNode, terms: []string{space}, literal: s + endOfTerm, description: "SUFFIX{*" + s + "}"}
	if prefix {
		test, n.literal, n.description = bytes.Contains, s, "INFIX{*"+s+"*}"
	}
	n.accept = func(term []byte) bool { return test(term, part) }
	return n
}

func (p *queryParser) tags() *node {
	var children []*node
	for more := true; more; more = p.take("|") {
		f := cmp.Or(p.field, &Field{})
		n := p.tag(f)
		n.tag = true
		if !f.has(suffixTrie) {
			n.literal = ""
		}
		children = append(children, p.add(n))
	}
	p.expect("}")
	if !p.searchable(p.field, Tag) {
		return p.add(node{})
	}
	return p.combine(orNode, children...)
}

// tag parses one alternative. Punctuation without a meaning here is part of the tag, even if it is not escaped.
func (p *queryParser) tag(f *Field) node {
	normalize := fold
	if f.has(caseSensitive) {
		normalize = strings.Clone
	}
	suffix, tag := p.take("*"), ""
	switch {
	case !suffix && p.atWildcard():
		return p.wildcard(f.term(tagTerm), normalize)
	case strings.HasPrefix(p.input, `"`) || strings.HasPrefix(p.input, "'"):
		tag = unescape(p.quoted())
	case p.cut("$"):
		tag = p.param(p.name())
	default:
		var words []string
		for word := p.until("|{}*" + blanks); word != ""; word = p.until("|{}*" + blanks) {
			words, p.input = append(words, unescape(word)), strings.TrimLeft(p.input, blanks)
		}
		tag = strings.Join(words, " ")
		if tag == "" {
			p.syntaxError()
		}
	}
	if prefix := p.cut("*"); prefix || suffix {
		return affix(f.term(tagTerm), normalize(tag), prefix, suffix)
	} else if tag == "" {
		p.requireEmpty()
	}
	return node{kind: termNode, terms: []string{f.term(tagTerm) + normalize(tag)}}
}

func (p *queryParser) missing() *node {
	p.expect("@")
	f := p.fieldName()
	p.expect(")")
	if p.err != nil {
		return nil
	}
	if !f.has(indexMissing) {
		p.fail(fmt.Errorf("'ismissing' requires field '%.64s' to be defined with 'INDEXMISSING'", f.Name))
	}
	return p.combine(notNode, p.add(node{kind: termNode, terms: []string{f.term(presentTerm)}}))
}
