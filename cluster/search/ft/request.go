package ft

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Request is a parsed FT.SEARCH or FT.AGGREGATE. It is immutable.
type Request struct {
	Timeout     time.Duration // 0 if the command sets none
	Cursor      bool
	CursorCount int           // 0 if the command sets none
	CursorIdle  time.Duration // 0 if the command sets none

	dialect int
	root    *node
	nodes   int // in the query
	knn     *vectorQuery
	ranges  []*vectorQuery
	scorer  scorer
	ranked  bool // the answer depends on the scores of terms
	tagged  bool // tags have scores too, because the query boosts one
	columns []column
	sources []int // the columns that are not computed
	phases  []*phase
	layout  layout
	markup  *markup // nil for none
	// afterSorts has the number of arguments that follow each SORTBY step of FT.AGGREGATE.
	afterSorts []int
}

// NeedsStats reports whether the answer depends on Stats.
func (r *Request) NeedsStats() bool { return r.ranked && r.scorer != disMax }

// planner builds a Request.
type planner struct {
	queryParser
	r *Request
	// deferred holds the parts of the plan that need the query, which cannot be parsed before PARAMS and DIALECT.
	deferred        []func()
	names           map[string]int // the columns that the next step can refer to
	scorer          string
	loadsAll        bool
	grouped         bool
	sorted, limited bool // since the last GROUPBY
	expressionBytes int
}

func newPlanner(d *Definition, args [][]byte) *planner {
	p := &planner{r: &Request{layout: layout{score: -1, sortKey: -1, content: -1}}, names: map[string]int{}, scorer: "BM25STD"}
	p.arguments, p.def = newArguments(args, MaxRequestBytes), d
	p.queryOptions = queryOptions{dialect: 1, slop: -1, language: d.language}
	p.next()
	p.query = p.next()
	return p
}

func (p *planner) later(plan func()) {
	p.deferred = append(p.deferred, plan)
	if len(p.deferred) > MaxColumns {
		p.fail(errLimit("the number of steps", MaxColumns))
	}
}

func (p *planner) milliseconds() time.Duration {
	return time.Duration(min(p.integer(0, math.MaxInt), math.MaxInt32)) * time.Millisecond
}

// page reads the arguments of LIMIT.
func (p *planner) page() (offset, count int) {
	offset, count = p.integer(0, math.MaxInt), p.integer(0, math.MaxInt)
	if offset > 0 && count == 0 {
		p.bad("The offset must be 0 when the count is 0")
	}
	return min(offset, unlimited), min(count, unlimited)
}

// commonOption parses the option that was just read, if both commands have it.
func (p *planner) commonOption() {
	switch p.option {
	case "DIALECT":
		p.dialect = p.integer(1, 4) // 4 only adds WITHOUTCOUNT to 3
	case "PARAMS":
		p.params = map[string][]byte{}
		p.each(p.list(), func() {
			name := p.next()
			if _, found := p.params[name]; found {
				p.fail(fmt.Errorf("Duplicate parameter `%.64s`", name))
			}
			p.params[name] = []byte(p.next())
		})
	case "TIMEOUT":
		p.r.Timeout = p.milliseconds()
	case "VERBATIM":
		p.verbatim = true
	case "NOSTOPWORDS":
		p.keepStopWords = true
	case "INORDER":
		p.inOrder = true
	case "SLOP":
		p.slop = p.integer(-1, math.MaxInt32)
	case "LANGUAGE":
		p.language = parseLanguage(p.arguments)
	case "SCORER":
		p.scorer = p.keyword()
		if _, known := scorers[p.scorer]; !known {
			p.fail(Unsupported("SCORER " + p.scorer))
		}
	case synonymsOption:
		if p.synonyms == nil {
			p.synonyms = map[string][]string{}
		}
		word := p.next()
		p.synonyms[word] = p.list()
	case "WITHCOUNT", "WITHOUTCOUNT": // the count is always exact
	case "FORMAT":
		if p.keyword() != "STRING" {
			p.fail(Unsupported("FORMAT " + p.option))
		}
	case "HIGHLIGHT", "SUMMARIZE", "EXPANDER", "EXPLAINSCORE", "PAYLOAD", "WITHPAYLOADS", "WITHSCHEMA":
		p.fail(Unsupported(p.option))
	default:
		p.unknown()
	}
}

// finish parses the query and plans the rest.
func (p *planner) finish() (*Request, error) {
	r := p.r
	r.root, r.knn = p.parse()
	r.ranges, r.dialect, r.phases = p.ranges, p.dialect, []*phase{{count: unlimited}}
	for _, q := range r.ranges {
		if q.alias != "" {
			p.addDistance(q)
		}
	}
	if r.knn != nil {
		p.last().order, p.last().count = []sortKey{{column: p.addDistance(r.knn)}}, r.knn.k
		p.startPhase().counts = true
	}
	return p.planSteps()
}

// planSteps adds the deferred steps to the first phases.
func (p *planner) planSteps() (*Request, error) {
	r := p.r
	for i := 0; i < len(p.deferred) && p.err == nil; i++ {
		p.deferred[i]()
	}
	if p.err != nil {
		return nil, p.err
	}
	r.nodes = p.nodes
	r.pushDownLimits()
	return r, nil
}

// pushDownLimits lets a phase drop the rows that the LIMIT of the next one would drop, as in SORTBY, APPLY and LIMIT.
func (r *Request) pushDownLimits() {
	for i := len(r.phases) - 1; i > 0; i-- {
		if p, next := r.phases[i-1], r.phases[i]; p.grouping == nil && next.grouping == nil && !next.counts && slices.Equal(p.order, next.order) {
			p.count = min(p.count, next.offset+next.count)
		}
	}
}

func (p *planner) last() *phase { return p.r.phases[len(p.r.phases)-1] }

// startPhase adds a phase that keeps the order of the rows.
func (p *planner) startPhase() *phase {
	p.r.phases = append(p.r.phases, &phase{order: p.last().order, count: unlimited})
	return p.last()
}

func (p *planner) addColumn(c column) int {
	at := len(p.r.columns)
	p.r.columns = append(p.r.columns, c)
	if at >= MaxColumns {
		p.fail(errLimit("the number of properties", MaxColumns))
	}
	if c.kind != computedColumn {
		p.r.sources = append(p.r.sources, at)
	}
	return at
}

// show adds a column to the reply, in place of one with the same name.
func (p *planner) show(name string, at int) {
	l, o := &p.r.layout, output{name: name, column: at, nullable: p.grouped || p.r.columns[at].kind == computedColumn}
	if i := l.find(name); i >= 0 {
		l.outputs[i] = o
		return
	}
	l.outputs = append(l.outputs, o)
	if len(l.outputs) > MaxColumns {
		p.fail(errLimit("the number of properties", MaxColumns))
	}
}

// bind names a column for the following steps and for the reply.
func (p *planner) bind(name string, at int) int {
	p.names[name] = at
	p.show(name, at)
	return at
}

// bindNew is bind for a name that no attribute and no other column may have.
func (p *planner) bindNew(name string, at int) int {
	if _, taken := p.names[name]; taken || p.def.field(name) != nil {
		p.fail(fmt.Errorf("Property `%.64s` already exists in schema", name))
	}
	return p.bind(name, at)
}

func (p *planner) addDistance(q *vectorQuery) int {
	return p.bindNew(q.alias, p.addColumn(column{kind: distanceColumn, vector: q}))
}

func (p *planner) addScore() int {
	words := false
	p.r.root.eachLeaf(false, func(leaf *node, boosted bool) {
		words, p.r.tagged = words || leaf.text, p.r.tagged || leaf.tag && boosted
	})
	p.r.scorer = scorers[p.scorer]
	p.r.ranked = (words || p.r.tagged) && p.r.scorer != docScore
	return p.addColumn(column{kind: scoreColumn})
}

// addLoaded returns a column for an attribute, a hash field, a JSON path or a distance.
func (p *planner) addLoaded(name string, kind columnKind) int {
	if at, found := p.names[name]; found && (p.r.columns[at].kind == distanceColumn || p.r.columns[at].kind == scoreColumn) {
		return at
	}
	c := column{kind: kind, field: p.def.field(name)}
	switch {
	case c.field != nil:
		c.source = p.def.inputs[c.field.id]
	case name == "__key":
		c.kind = keyColumn
	case p.def.JSON && !strings.HasPrefix(name, "$"):
		c.kind = absentColumn
	default:
		var err error
		if c.source, err = newLocator(name, p.def.JSON); err != nil {
			c.kind = absentColumn
		}
	}
	return p.addColumn(c)
}

func (p *planner) addContent() {
	p.loadsAll = true
	if p.def.JSON {
		p.show("$", p.addLoaded("$", displayColumn))
	} else {
		p.r.layout.content = p.addColumn(column{kind: contentColumn})
	}
}

// property returns the column of a name. An attribute needs no LOAD.
func (p *planner) property(name string) (int, error) {
	at, found := p.names[name]
	switch f := p.def.field(name); {
	case found:
	case p.grouped || f == nil && !p.loadsAll && name != "__key":
		p.fail(fmt.Errorf("Property `%.64s` not loaded nor in schema", name))
	case f != nil && (f.Type == Numeric || f.has(sortable) && !p.loadsAll):
		at = p.bind(name, p.addColumn(column{kind: indexedColumn, field: f}))
	default:
		at = p.bind(name, p.addLoaded(name, loadedColumn))
	}
	return at, p.err
}

// nextProperty reads the name of a property, and returns its column.
func (p *planner) nextProperty() int {
	at, _ := p.property(strings.TrimPrefix(p.next(), "@")) // p has the error
	return at
}

// nextAliased reads a name with an optional AS.
func (p *planner) nextAliased() (name, alias string) {
	name = strings.TrimPrefix(p.next(), "@")
	if p.accept("AS") {
		return name, p.next()
	}
	return name, name
}

func (p *planner) descending() bool { return !p.accept("ASC") && p.accept("DESC") }
