package ft

import (
	"errors"
	"fmt"
	"math"

	"github.com/sextantdb/sextant/resp/command/expr"
)

// markup is the HIGHLIGHT and SUMMARIZE of a request. Merge applies it to the rows of the reply, by matching their words with the
// query again. The index therefore needs no offsets.
type markup struct {
	styles   []style // by field
	language int     // the column of the document's language, or -1
	leaves   leafIndex
	def      *Definition
}

// style says how one field is shown. Either part may be nil.
type style struct {
	tags    *highlightTags
	summary *summaryOptions
}

type highlightTags struct{ open, close string }

type summaryOptions struct {
	fragments, words int
	separator        string
}

// parseMarkup parses the HIGHLIGHT or SUMMARIZE that was just read.
func (p *planner) parseMarkup() {
	highlights := p.option == "HIGHLIGHT"
	var names []string
	if p.accept("FIELDS") {
		names = p.list()
	}
	var set func(*style)
	if highlights {
		tags := p.parseTags()
		set = func(s *style) { s.tags = tags }
	} else {
		summary := p.parseSummary()
		set = func(s *style) { s.summary = summary }
	}
	if p.r.markup == nil {
		p.r.markup = &markup{styles: make([]style, len(p.def.Fields)), language: -1, def: p.def}
	}
	for i := 0; len(names) == 0 && i < len(p.def.Fields); i++ {
		if p.def.Fields[i].Type == Text {
			set(&p.r.markup.styles[i])
		}
	}
	for _, name := range names {
		if f := p.def.field(name); f != nil {
			set(&p.r.markup.styles[f.id])
		} else {
			p.fail(fmt.Errorf("No such property `%.64s`", name))
		}
	}
}

func (p *planner) parseTags() *highlightTags {
	if p.accept("TAGS") {
		return &highlightTags{p.next(), p.next()}
	}
	return &highlightTags{"<b>", "</b>"}
}

func (p *planner) parseSummary() *summaryOptions {
	const most = 1 << 24 // no document has more words
	o := &summaryOptions{fragments: 3, words: 20, separator: "... "}
	for {
		switch {
		case p.accept("FRAGS"):
			o.fragments = min(p.integer(0, math.MaxInt), most)
		case p.accept("LEN"):
			o.words = min(p.integer(0, math.MaxInt), most)
		case p.accept("SEPARATOR"):
			o.separator = p.next()
		default:
			return o
		}
	}
}

// planMarkup follows the choice of the returned fields.
func (p *planner) planMarkup() {
	m := p.r.markup
	if p.def.JSON && (p.loadsAll || p.dialect >= 3) { // a tag or a cut would break the JSON text of the reply
		p.fail(errors.New("HIGHLIGHT and SUMMARIZE of a JSON index need RETURN and dialect 1 or 2"))
	}
	if p.def.languageField != "" {
		m.language = p.addColumn(column{kind: loadedColumn, source: p.def.inputs[p.def.languageInput]})
	}
	m.leaves = newLeafIndex(p.r.root)
}

// apply changes the returned fields of some rows.
func (m *markup) apply(r *Request, rows []row, limits *meter) {
	byPath := map[string][]*Field{} // a value can be indexed several times, such as with and without stems
	for i := range m.def.Fields {
		if f := &m.def.Fields[i]; m.styles[i] != (style{}) {
			byPath[f.Path] = append(byPath[f.Path], f)
		}
	}
	k := &marker{markup: m, meter: limits, stems: map[stemKey]string{}}
	for i := 0; i < len(rows) && limits.err == nil; i++ {
		values := rows[i].values
		k.useLanguage(values)
		for _, o := range r.layout.outputs {
			if c := &r.columns[o.column]; c.kind == displayColumn && c.field != nil {
				k.restyle([]*Field{c.field}, &values[o.column])
			} else if c.kind == displayColumn {
				k.restyle(byPath[string(c.source.name)], &values[o.column])
			}
		}
		if r.layout.content >= 0 {
			for pairs := values[r.layout.content].Items(); len(pairs) >= 2; pairs = pairs[2:] {
				k.restyle(byPath[string(pairs[0].Bytes())], &pairs[1])
			}
		}
	}
}

// restyle replaces the value of some fields, in the style of the first one.
func (k *marker) restyle(fields []*Field, v *expr.Value) {
	if len(fields) == 0 || k.styles[fields[0].id] == (style{}) || !v.IsText() {
		return
	}
	s, text := k.styles[fields[0].id], v.Bytes()
	out := &markedText{meter: k.meter, text: text, marks: k.findMarks(fields, text), tags: s.tags}
	switch {
	case s.summary != nil:
		out.summarize(s.summary)
	case len(out.marks) == 0:
		return
	default:
		out.copyRange(0, len(text), appendVerbatim)
	}
	*v = expr.Text(out.out)
}
