package ft

import (
	"fmt"
	"slices"
	"strings"
)

// defaultCount is the LIMIT of FT.SEARCH, and of a sorted FT.AGGREGATE without a cursor.
const defaultCount = 10

type searchOptions struct {
	noContent, scores, sortKeys bool
	returned                    []string
	sortBy                      []string // at most one
	descending                  bool
	offset, count               int
}

// ParseSearch parses the arguments of FT.SEARCH, starting with the name of the index.
func ParseSearch(d *Definition, args [][]byte) (*Request, error) {
	p, o := newPlanner(d, args), searchOptions{count: defaultCount}
	for p.more() {
		switch p.keyword() {
		case "NOCONTENT":
			o.noContent = true
		case "WITHSCORES":
			o.scores = true
		case "WITHSORTKEYS":
			o.sortKeys = true
		case "RETURN":
			o.returned = append(o.returned, p.list()...)
			o.noContent = o.noContent || len(o.returned) == 0
		case "SORTBY":
			o.sortBy, o.descending = []string{p.next()}, p.descending()
		case "LIMIT":
			o.offset, o.count = p.page()
			if o.offset+o.count > MaxResults {
				p.fail(fmt.Errorf("LIMIT exceeds maximum of %d", MaxResults))
			}
		case "HIGHLIGHT", "SUMMARIZE":
			p.parseMarkup()
		case "INFIELDS":
			p.inFields(p.list())
		case "INKEYS":
			keys := map[string]bool{}
			p.each(p.list(), func() { keys[p.next()] = true })
			p.restrict(p.add(node{kind: keysNode, accept: func(key []byte) bool { return keys[string(key)] }}))
		case "FILTER":
			p.restrict(p.between(p.filteredField(), p.next(), p.next()))
		case "GEOFILTER":
			p.restrict(p.circle(p.filteredField(), []string{p.next(), p.next(), p.next(), p.next()}))
		default:
			p.commonOption()
		}
	}
	p.later(func() { p.planSearch(&o) })
	return p.finish()
}

func (p *planner) inFields(names []string) {
	if len(names) > 0 {
		p.fields = make([]bool, len(p.def.weights))
	}
	for _, name := range names {
		if f := p.def.field(name); f != nil && f.Type == Text {
			p.fields[f.textID] = true
		}
	}
}

// filteredField reads the field of FILTER or GEOFILTER. The dialect may not be known yet.
func (p *planner) filteredField() *Field {
	name := p.next()
	f := p.def.field(name)
	p.later(func() {
		if f == nil && p.dialect > 1 {
			p.fail(fmt.Errorf("Unknown Field '%.64s'", name))
		}
	})
	return f
}

func (p *planner) restrict(n *node) {
	p.later(func() { p.r.root = p.combine(andNode, p.r.root, n) })
}

func (p *planner) planSearch(o *searchOptions) {
	l, last := &p.r.layout, p.last()
	l.search, l.noContent, l.sortKeys = true, o.noContent, o.sortKeys
	last.offset, last.count = o.offset, o.count
	p.each(o.sortBy, func() {
		l.sortKey = p.nextProperty()
		last.order = []sortKey{{l.sortKey, o.descending}}
	})
	if o.count == 0 || o.noContent {
		p.r.markup = nil
	}
	if o.count == 0 {
		return
	}
	if o.scores || last.order == nil {
		score := p.addScore()
		if o.scores {
			l.score = score
		}
		if last.order == nil {
			last.order = []sortKey{{score, true}}
		}
	}
	switch {
	case o.noContent:
	case o.returned == nil:
		for _, out := range l.outputs { // the client receives the sort key as the document has it
			p.show(out.name, p.addLoaded(out.name, displayColumn))
		}
		p.addContent()
	default:
		l.outputs = slices.DeleteFunc(l.outputs, func(out output) bool {
			i := slices.Index(o.returned, out.name)
			return i < 0 || i+1 < len(o.returned) && strings.EqualFold(o.returned[i+1], "AS")
		})
		p.each(o.returned, func() {
			name, alias := p.nextAliased()
			p.show(alias, p.addLoaded(name, displayColumn))
		})
	}
	if p.r.markup != nil {
		p.planMarkup()
	}
}
