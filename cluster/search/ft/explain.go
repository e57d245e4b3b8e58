package ft

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Explain returns the reply of FT.EXPLAIN: the parsed query, with one line for each term and an indented block for each operator.
func (r *Request) Explain(d *Definition, sc Scope) (string, error) {
	x := &explainer{def: d, meter: meter{Scope: sc}}
	switch {
	case r.knn == nil:
		x.write(r.root)
	case r.root.kind == allNode:
		x.line("VECTOR {%s}", describeVector(r.knn))
	default:
		x.block("VECTOR {", "} => {"+describeVector(r.knn)+"}", func() { x.write(r.root) })
	}
	return x.out.String(), x.err
}

type explainer struct {
	meter
	def   *Definition
	out   strings.Builder
	depth int
}

func (x *explainer) line(format string, args ...any) {
	if before := x.out.Len(); x.spend(256) == nil {
		fmt.Fprintf(&x.out, strings.Repeat("  ", x.depth)+format+"\n", args...)
		x.hold(x.out.Len() - before)
	}
}

func (x *explainer) block(first, last string, body func()) {
	x.line("%s", first)
	x.depth++
	body()
	x.depth--
	x.line("%s", last)
}

func (x *explainer) write(n *node) {
	children := func() {
		for _, child := range n.children {
			x.write(child)
		}
	}
	switch end := "}" + attributesOf(n); {
	case n.tag:
		x.writeTags([]*node{n}, end)
	case n.kind == orNode && len(n.children) == 0:
		x.line("<empty>")
	case n.kind == orNode && listsTags(n):
		x.writeTags(n.children, end)
	case n.kind == orNode:
		x.block("UNION {", end, children)
	case n.kind == andNode && n.isPhrase():
		x.block("EXACT {", end, children)
	case n.kind == andNode:
		x.block("INTERSECT {", end, children)
	case n.kind == notNode && n.children[0].kind == termNode && strings.HasPrefix(n.children[0].terms[0], presentTerm):
		x.line("ISMISSING{%s%s", x.fieldOf(n.children[0]).Name, end)
	case n.kind == notNode:
		x.block("NOT{", end, children)
	case n.kind == optionalNode:
		x.block("OPTIONAL{", end, children)
	case len(n.terms) > 1:
		x.writeVariants(n, end)
	default:
		x.line("%s%s%s", x.fieldsOf(n), describeLeaf(n, len(wordTerm)), attributesOf(n))
	}
}

func (n *node) isPhrase() bool { return n.slop == 0 && n.inOrder }

// fieldPrefixBytes is the length of a result of Field.term.
const fieldPrefixBytes = 3

// fieldOf returns the field of a leaf whose terms start with Field.term.
func (x *explainer) fieldOf(n *node) *Field {
	return &x.def.Fields[int(n.terms[0][1])<<8|int(n.terms[0][2])]
}

// listsTags reports whether the children of n are plain alternatives of one tag field.
func listsTags(n *node) bool {
	return !slices.ContainsFunc(n.children, func(child *node) bool {
		return !child.tag || child.weight != 1 || child.terms[0][:fieldPrefixBytes] != n.children[0].terms[0][:fieldPrefixBytes]
	})
}

func (x *explainer) writeTags(tags []*node, end string) {
	x.block("TAG:@"+x.fieldOf(tags[0]).Name+" {", end, func() {
		for _, tag := range tags {
			x.line("%s", describeLeaf(tag, fieldPrefixBytes))
		}
	})
}

// writeVariants shows a word with its stem, which has a plus sign, and its synonyms.
func (x *explainer) writeVariants(n *node, end string) {
	fields := x.fieldsOf(n)
	x.block(fields+"UNION {", end, func() {
		x.line("%s%s", fields, n.terms[0][len(wordTerm):])
		for _, term := range n.terms[1:] {
			if stem, isStem := strings.CutPrefix(term, stemTerm); isStem {
				x.line("%s+%s(expanded)", fields, stem)
			} else {
				x.line("%s%s(expanded)", fields, term[len(wordTerm):])
			}
		}
	})
}

// fieldsOf returns the modifier that restricts a text leaf, or "".
func (x *explainer) fieldsOf(n *node) string {
	if n.fields == nil {
		return ""
	}
	var names []string
	for _, f := range x.def.Fields {
		if f.Type == Text && n.fields[f.textID] {
			names = append(names, f.Name)
		}
	}
	if names == nil {
		return "@NULL:"
	}
	return "@" + strings.Join(names, "|") + ":"
}

// describeLeaf skips the first prefixBytes of a term, which say what kind it is.
func describeLeaf(n *node, prefixBytes int) string {
	switch n.kind {
	case termNode:
		if len(n.terms[0]) == prefixBytes {
			return `""`
		}
		return n.terms[0][prefixBytes:]
	case patternNode:
		if n.edits > 0 {
			return "FUZZY{" + string(n.word) + "}"
		} else if n.accept == nil {
			return "PREFIX{" + n.terms[0][prefixBytes:] + "*}"
		}
		return n.description
	case numberNode:
		low, above := describeBound(n.low, n.excludesLow, math.Inf(-1))
		high, below := describeBound(n.high, n.excludesHigh, math.Inf(1))
		return fmt.Sprintf("NUMERIC {%s %s @%s %s %s}", low, above, n.field.Name, below, high)
	case geoNode:
		return fmt.Sprintf("GEO %s:{%f,%f --> %f m}", n.field.Name, n.circle.Center.Lon, n.circle.Center.Lat, n.circle.Radius)
	case rangeNode:
		return "VECTOR {" + describeVector(n.vector) + "}"
	case allNode:
		return "<WILDCARD>"
	case keysNode:
		return "<INKEYS>"
	default:
		panic("ft: not a leaf")
	}
}

// describeBound returns a bound as the query has it, and its operator.
func describeBound(inclusive float64, excluded bool, outward float64) (bound, operator string) {
	operator = "<="
	if excluded {
		inclusive, operator = math.Nextafter(inclusive, outward), "<"
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%f", inclusive), "+")), operator
}

func describeVector(q *vectorQuery) string {
	text := fmt.Sprintf("K=%d nearest vectors to", q.k)
	if q.k == unlimited {
		text = fmt.Sprintf("Vectors that are within %g distance radius from", q.radius)
	}
	text += fmt.Sprintf(" `$%s` in vector index associated with field @%s", q.param, q.field.Name)
	if q.alias != "" {
		text += ", yields distance as `" + q.alias + "`"
	}
	return text
}

func attributesOf(n *node) (text string) {
	if n.weight != 1 {
		text += fmt.Sprintf(" $weight: %g;", n.weight)
	}
	if n.kind == andNode && !n.isPhrase() && (n.slop >= 0 || n.inOrder) {
		text += fmt.Sprintf(" $slop: %d; $inorder: %t;", n.slop, n.inOrder)
	}
	if text == "" {
		return ""
	}
	return " => {" + text + " }"
}
