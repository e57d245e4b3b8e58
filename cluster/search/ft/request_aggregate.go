package ft

import (
	"cmp"
	"errors"
	"math"
	"strings"
)

// ParseAggregate parses the arguments of FT.AGGREGATE, starting with the name of the index.
func ParseAggregate(d *Definition, args [][]byte) (*Request, error) {
	p, scores := newPlanner(d, args), false
	p.later(func() {
		if scores {
			p.bind("__score", p.addScore())
		}
	})
	for p.more() {
		switch p.keyword() {
		case "ADDSCORES":
			scores = true
		case "WITHCURSOR":
			p.parseCursor()
		default:
			if !p.parseStep() {
				p.commonOption()
			}
		}
	}
	if p.sorted && !p.limited && !p.r.Cursor {
		p.limit(0, defaultCount)
	}
	return p.finish()
}

// parseStep parses a step of the pipeline. It reports false if the keyword that was just read starts none.
func (p *planner) parseStep() bool {
	switch p.option {
	case "LOAD":
		p.parseLoad()
	case "APPLY":
		source := p.next()
		alias := source
		if p.accept("AS") {
			alias = p.next()
		}
		p.later(func() {
			s := p.addStep(source)
			s.column = p.bind(alias, p.addColumn(column{}))
		})
	case "FILTER":
		source := p.next()
		p.later(func() {
			p.addStep(source)
			p.last().counts = true
		})
	case "GROUPBY":
		p.parseGroup()
		p.sorted, p.limited = false, false
	case "SORTBY":
		p.parseSort()
		p.sorted = true
		if p.accept("MAX") {
			p.limit(0, cmp.Or(p.integer(0, math.MaxInt), unlimited))
		}
		p.r.afterSorts = append(p.r.afterSorts, len(p.rest))
	case "LIMIT":
		p.limit(p.page())
	default:
		return false
	}
	return true
}

func (p *planner) parseCursor() {
	for p.r.Cursor = true; ; {
		switch {
		case p.accept("COUNT"):
			p.r.CursorCount = p.integer(1, math.MaxInt32)
		case p.accept("MAXIDLE"):
			p.r.CursorIdle = p.milliseconds()
		default:
			return
		}
	}
}

func (p *planner) parseLoad() {
	var names []string
	all := p.accept("*")
	if !all {
		names = p.list()
	}
	p.later(func() {
		if p.grouped {
			p.fail(errors.New("LOAD cannot be applied after GROUPBY"))
		} else if all {
			p.addContent()
		}
		p.each(names, func() {
			name, alias := p.nextAliased()
			p.bind(alias, p.addLoaded(name, loadedColumn))
			if p.def.JSON && p.dialect >= 3 {
				p.show(alias, p.addLoaded(name, displayColumn))
			}
		})
	})
}

// openPhase returns a phase that can take another step or a grouping.
func (p *planner) openPhase() *phase {
	if p.last().arranged {
		return p.startPhase()
	}
	return p.last()
}

func (p *planner) addStep(source string) *step {
	p.expressionBytes += len(source)
	if p.expressionBytes > MaxQueryBytes {
		p.fail(errLimit("the length of all expressions", MaxQueryBytes))
	}
	s, open := step{column: -1}, p.openPhase()
	p.fail(s.expression.Compile([]byte(source), p.property, functions, p.params))
	open.steps = append(open.steps, s)
	return &open.steps[len(open.steps)-1]
}

func (p *planner) limit(offset, count int) {
	p.limited = true
	p.later(func() {
		last := p.last()
		last.offset, last.count, last.arranged = min(offset, unlimited), min(count, unlimited), true
	})
}

// properties reads the list of a SORTBY or a GROUPBY.
func (p *planner) properties() []string {
	names := p.list()
	if len(names) > MaxColumns {
		p.fail(errLimit("the number of properties", MaxColumns))
	}
	return names
}

func (p *planner) parseSort() {
	keys := p.properties()
	p.later(func() {
		last := p.last()
		last.order, last.arranged = nil, true
		p.each(keys, func() { last.order = append(last.order, sortKey{p.nextProperty(), p.descending()}) })
	})
}

func (p *planner) parseGroup() {
	g, names := &grouping{}, p.properties()
	var results []output
	p.later(func() {
		p.openPhase().grouping = g
		p.each(names, func() {
			name := strings.TrimPrefix(p.rest[0], "@")
			at := p.nextProperty()
			g.keys, results = append(g.keys, at), append(results, output{name: name, column: at})
		})
	})
	for p.accept("REDUCE") {
		name, args := p.keyword(), p.list()
		alias := "__generated_alias" + strings.ToLower(name+strings.ReplaceAll(strings.Join(args, ","), "@", ""))
		if p.accept("AS") {
			alias = p.next()
		}
		p.later(func() {
			f := p.parseReducer(name, args)
			g.reducers, results = append(g.reducers, f), append(results, output{name: alias, column: f.output})
		})
	}
	p.later(func() {
		next := p.startPhase()
		next.order, next.counts = nil, true
		for _, at := range g.keys {
			next.order = append(next.order, sortKey{column: at})
		}
		p.grouped, p.names, p.r.layout.outputs, p.r.layout.content = true, map[string]int{}, nil, -1
		for _, o := range results {
			p.bind(o.name, o.column)
		}
	})
}

// parseReducer replaces the remaining arguments. REQUIRES: the command has been read to its end.
func (p *planner) parseReducer(name string, args []string) reducer {
	kind, known := reducerKinds[name]
	if !known {
		p.fail(Unsupported("REDUCE " + name))
	}
	f := reducer{kind: kind, output: p.addColumn(column{}), by: phase{order: p.last().order}}
	p.option, p.rest = name, args
	if kind != reduceCount {
		f.input = p.nextProperty()
	}
	if kind == reduceQuantile {
		f.quantile = p.float(0, 1)
		if p.more() {
			p.integer(1, math.MaxInt) // the resolution of an estimate
		}
	} else if kind == reduceFirst && p.accept("BY") {
		f.by.order = []sortKey{{p.nextProperty(), p.descending()}}
	}
	if p.more() {
		p.bad("Too many arguments")
	}
	return f
}
