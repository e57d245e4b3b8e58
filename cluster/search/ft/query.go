package ft

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/value"
)

type nodeKind uint8

const (
	orNode nodeKind = iota // matches nothing if it has no children
	andNode
	notNode
	optionalNode
	allNode
	termNode
	patternNode
	numberNode
	geoNode
	rangeNode
	keysNode
)

// node is a part of a parsed query. The parser returns nil for a part that has only stop words.
type node struct {
	kind     nodeKind
	children []*node
	weight   float64
	slop     int // of an andNode; -1 for any distance
	inOrder  bool
	expands  bool // the leaf is a word that may have synonyms
	blended  bool // the leaf has synonyms, so that all its terms score as the most frequent one

	excludesLow, excludesHigh bool // for FT.EXPLAIN; low and high already account for them

	terms  []string          // the variants of a word, or the prefix of a pattern
	accept func([]byte) bool // tests what follows the prefix of a pattern, or a key
	text   bool              // the terms are words, which have positions and scores
	fields []bool            // by textID; nil for all
	tag    bool              // the terms are tags

	literal string // a part of every term that a pattern matches, if those terms have trigrams
	word    []rune // of a fuzzy term
	edits   int    // positive for a fuzzy term

	description string // of a pattern with accept, for FT.EXPLAIN

	field     *Field
	low, high float64 // inclusive
	circle    *value.GeoShape
	vector    *vectorQuery
}

// each visits n and all nodes below it, in the order of the query.
func (n *node) each(visit func(*node)) {
	visit(n)
	for _, child := range n.children {
		child.each(visit)
	}
}

// eachWord visits the text leaves that are not negated.
func (n *node) eachWord(visit func(*node)) {
	if n.text {
		visit(n)
	}
	for i := 0; n.kind != notNode && i < len(n.children); i++ {
		n.children[i].eachWord(visit)
	}
}

// eachLeaf visits the leaves of words and tags that are not negated. boosted says that the leaf is optional or has a weight.
func (n *node) eachLeaf(boosted bool, visit func(leaf *node, boosted bool)) {
	boosted = boosted || n.kind == optionalNode || n.weight != 1
	if n.text || n.tag {
		visit(n, boosted)
	}
	for i := 0; n.kind != notNode && i < len(n.children); i++ {
		n.children[i].eachLeaf(boosted, visit)
	}
}

const blanks = " \t\r\n\v\f"

// queryOptions are the arguments of a command that affect the meaning of its query.
type queryOptions struct {
	dialect           int
	params            map[string][]byte
	synonyms          map[string][]string // see Synonyms.Options
	language          *language
	verbatim, inOrder bool
	keepStopWords     bool
	slop              int
	fields            []bool // the text fields that a word is searched in, as in node
}

// queryParser parses a query string by recursive descent.
//
// From dialect 2, a space binds tighter than |, and -, ~ and @field: apply to one operand. In dialect 1, a run of words is one
// operand, | binds tighter than a space, @field: applies to a union, and - and ~ apply to the operands that follow.
type queryParser struct {
	*arguments
	queryOptions
	def        *Definition
	query      string
	input      string // the rest of query
	modified   bool   // the parser is within @field:
	field      *Field // that field; nil if it is unknown
	depth      int
	nodes      int
	paramBytes int
	ranges     []*vectorQuery
}

func (p *queryParser) parse() (root *node, knn *vectorQuery) {
	p.input = p.query
	if len(p.query) > MaxQueryBytes {
		p.fail(errLimit("the length of the query", MaxQueryBytes))
	}
	if p.peek() != 0 {
		root = p.expression()
	}
	if p.dialect > 1 && p.take("=>") {
		root, knn = cmp.Or(root, &node{kind: allNode}), p.knn() // stop words restrict nothing, as in an intersection
	}
	if p.peek() != 0 {
		p.syntaxError()
	}
	return cmp.Or(root, &node{weight: 1}), knn
}

func (p *queryParser) syntaxError() {
	p.fail(fmt.Errorf("Syntax error at offset %d near %.32s", len(p.query)-len(p.input), p.input))
}

// peek skips separators, and returns the next byte, or 0 at the end or after an error.
func (p *queryParser) peek() byte {
	for ; p.err == nil && p.input != ""; p.input = p.input[1:] {
		switch c, after := p.input[0], p.input[1:]; {
		case startsWord(p.input), strings.IndexByte(`"|(){}[]:;-~*%`, c) >= 0, (c == '@' || c == '$') && startsWord(after),
			strings.HasPrefix(p.input, "=>"), c == '\'' && p.dialect > 1 && strings.Contains(after, "'"):
			return c
		}
	}
	return 0
}

func startsWord(s string) bool { return s != "" && isWordByte(s[0]) || len(s) > 1 && s[0] == '\\' }

// startsNegative reports whether s starts with a negative number, which is a word rather than a negation.
func startsNegative(s string) bool { return len(s) > 1 && s[0] == '-' && s[1]-'0' < 10 }

// cut consumes a token that follows immediately.
func (p *queryParser) cut(token string) (ok bool) {
	ok = p.err == nil && len(p.input) >= len(token) && strings.EqualFold(p.input[:len(token)], token)
	if ok {
		p.input = p.input[len(token):]
	}
	return ok
}

// take consumes a token after blanks.
func (p *queryParser) take(token string) bool {
	p.input = strings.TrimLeft(p.input, blanks)
	return p.cut(token)
}

func (p *queryParser) expect(token string) {
	if !p.take(token) {
		p.syntaxError()
	}
}

// span consumes escaped bytes and those that pass a test.
func (p *queryParser) span(test func(byte) bool) (raw string) {
	i := 0
	for ; i < len(p.input); i++ {
		if p.input[i] == '\\' && i+1 < len(p.input) {
			i++
		} else if !test(p.input[i]) {
			break
		}
	}
	raw, p.input = p.input[:i], p.input[i:]
	return raw
}

func (p *queryParser) until(stops string) string {
	return p.span(func(c byte) bool { return strings.IndexByte(stops, c) < 0 })
}

// unescape removes the backslashes before ASCII punctuation and blanks.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var b []byte
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && (!isWordByte(s[i+1]) || s[i+1] == '_') {
			i++
		}
		b = append(b, s[i])
	}
	return string(b)
}

func (p *queryParser) name() string {
	raw := p.span(isWordByte)
	if raw == "" {
		p.syntaxError()
	}
	return unescape(raw)
}

// param returns the value of a parameter, which is never parsed as a query.
func (p *queryParser) param(name string) string { return string(p.rawParam(name)) }

// rawParam returns a value that the caller must not change.
func (p *queryParser) rawParam(name string) []byte {
	v, found := p.params[name]
	if !found {
		p.fail(fmt.Errorf("No such parameter `%.64s`", name))
	} else {
		p.paramBytes += len(v)
		if p.paramBytes > MaxRequestBytes {
			p.fail(errLimit("the size of the query with its parameters", MaxRequestBytes))
		}
	}
	return v
}

func (p *queryParser) word() string {
	if p.cut("$") {
		return p.param(p.name())
	} else if startsNegative(p.input) && p.cut("-") {
		return "-" + p.name()
	}
	return p.name()
}

// quoted consumes a string in the quotes that come next, and returns it with its escapes.
func (p *queryParser) quoted() string {
	quote := p.input[:1]
	p.input = p.input[1:]
	defer p.expect(quote)
	return p.until(quote)
}

func (p *queryParser) countTerms(n int) {
	p.nodes += n
	if p.nodes > MaxQueryTerms {
		p.fail(errLimit("the number of query terms", MaxQueryTerms))
	}
}

func (p *queryParser) add(n node) *node {
	p.countTerms(1)
	n.weight = 1
	return &n
}

func (p *queryParser) combine(kind nodeKind, children ...*node) *node {
	children = slices.DeleteFunc(children, func(n *node) bool { return n == nil })
	if len(children) == 0 {
		return nil
	} else if len(children) == 1 && (kind == andNode || kind == orNode) {
		return children[0]
	}
	return p.add(node{kind: kind, children: children, slop: p.slop, inOrder: p.inOrder})
}

func (p *queryParser) expression() *node {
	if p.dialect == 1 {
		return p.unionsUntil("")
	}
	return p.union(func() *node { return p.intersection(p.operand, "") })
}

func (p *queryParser) unionsUntil(stops string) *node {
	return p.intersection(func() *node { return p.union(p.operand) }, stops)
}

func (p *queryParser) union(operand func() *node) *node {
	children := []*node{operand()}
	for p.peek() == '|' && p.cut("|") {
		children = append(children, operand())
	}
	return p.combine(orNode, children...)
}

func (p *queryParser) intersection(operand func() *node, stops string) *node {
	children := []*node{operand()}
	for strings.IndexByte("\x00|)="+stops, p.peek()) < 0 {
		children = append(children, operand())
	}
	return p.combine(andNode, children...)
}

func (p *queryParser) operand() (n *node) {
	p.depth++
	if p.depth > MaxQueryDepth {
		p.fail(errLimit("the nesting of the query", MaxQueryDepth))
	}
	switch c := p.peek(); {
	case c == 0:
		p.syntaxError()
	case p.cut("("):
		n = p.expression()
		p.expect(")")
	case !startsNegative(p.input) && p.cut("-"):
		n = p.prefixed(notNode, `-~"`)
	case p.cut("~"):
		n = p.prefixed(optionalNode, "~")
	case p.cut("@"):
		n = p.modifier()
	case p.modified && p.cut("{"):
		n = p.tags()
	case p.modified && p.cut("["):
		n = p.brackets()
	case p.dialect > 1 && p.cut("ismissing("):
		n = p.missing()
	case c == '*' && !p.modified && !startsWord(strings.TrimPrefix(p.input[1:], "$")) && !strings.HasPrefix(p.input, `*"`):
		p.cut("*")
		n = p.add(node{kind: allNode})
	default:
		n = p.textOperand()
	}
	p.depth--
	p.attributes(cmp.Or(n, &node{}))
	return n
}

func (p *queryParser) prefixed(kind nodeKind, stops string) *node {
	if p.dialect == 1 {
		return p.combine(kind, p.unionsUntil(stops))
	}
	return p.combine(kind, p.operand())
}

// fieldName reads the name of a field. In dialect 1, an unknown field is no error and matches nothing.
func (p *queryParser) fieldName() *Field {
	offset, name := len(p.query)-len(p.input)-1, p.name()
	name += unescape(p.span(func(c byte) bool { return c == '.' || isWordByte(c) })) // LangChain does not escape dots
	f := p.def.field(name)
	if f == nil && p.dialect > 1 {
		p.fail(fmt.Errorf("Unknown field at offset %d near %.64s", offset, name))
	}
	return f
}

// searchable reports whether f is an indexed field of a type.
func (p *queryParser) searchable(f *Field, t FieldType) bool {
	if f != nil && f.Type != t && p.dialect > 1 {
		p.fail(fmt.Errorf("Syntax error: Expected a %s field near %.64s", t, f.Name))
	}
	return p.err == nil && f != nil && f.Type == t && !f.has(noIndex)
}

func (p *queryParser) modifier() *node {
	defer func(modified bool, f *Field, fields []bool) { p.modified, p.field, p.fields = modified, f, fields }(p.modified, p.field, p.fields)
	fields := make([]bool, len(p.def.weights))
	for more := true; more; more = p.take("|") {
		p.take("@")
		p.field = p.fieldName()
		if p.field != nil && p.field.Type == Text {
			fields[p.field.textID] = p.fields == nil || p.fields[p.field.textID]
		}
	}
	p.modified, p.fields = true, fields
	if !p.take(":") {
		return p.comparison()
	}
	if c := p.peek(); p.dialect == 1 && c != '{' && c != '[' {
		return p.union(p.operand)
	}
	return p.operand()
}

// attributes parses any number of =>{$name: value; ...}.
func (p *queryParser) attributes(n *node) {
	for p.peek() == '=' && strings.HasPrefix(strings.TrimLeft(p.input[2:], blanks), "{") {
		p.expect("=>")
		p.expect("{")
		for p.take("$") {
			name := p.name()
			p.expect(":")
			p.setAttribute(n, name, p.argument())
			p.take(";")
		}
		p.expect("}")
	}
}

func (p *queryParser) setAttribute(n *node, name, setting string) {
	p.each([]string{name, setting}, func() {
		switch name, q := p.keyword(), n.vector; {
		case name == "WEIGHT":
			n.weight = p.float(0, math.MaxFloat32)
		case name == "SLOP":
			n.slop = p.integer(-1, math.MaxInt32)
		case name == "INORDER":
			n.inOrder = p.choice("FALSE", "TRUE", "0", "1")%2 == 1
		case name == "PHONETIC":
			p.fail(Unsupported(name))
		case q != nil && (name == "AS" || name == "YIELD_DISTANCE_AS"):
			q.alias = p.next()
		case q != nil && name == "EF_RUNTIME":
			q.effort = p.integer(1, MaxResults)
		case q != nil && name == "HYBRID_POLICY":
			q.scan = p.choice("BATCHES", "ADHOC_BF") == 1
		case q != nil && name == "EPSILON":
			q.epsilon = p.float(0, math.MaxFloat64)
		case q != nil && name == "BATCH_SIZE":
			q.batch = int(min(p.float(0, math.MaxFloat64), maxBatch))
		case q != nil && name == "SHARD_K_RATIO": // permits a less accurate answer
			p.float(0, math.MaxFloat64)
		default:
			p.fail(fmt.Errorf("Invalid attribute %.64s", name))
		}
	})
}
