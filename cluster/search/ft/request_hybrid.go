package ft

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The defaults of FT.HYBRID.
const (
	defaultNeighbors = 10
	defaultWindow    = 20
	defaultConstant  = 60
	defaultAlpha     = 0.3
	defaultBeta      = 0.7
)

// hybridParser reads the clauses of FT.HYBRID. Its planner plans the steps that follow the fusion.
type hybridParser struct {
	*planner
	vector                           vectorClause
	fusion                           fusion
	textAlias, vectorAlias, sumAlias string
	combines                         bool // the command has a COMBINE
	loads                            int  // the number of LOAD steps, which are the first in deferred
}

// vectorClause is the VSIM clause.
type vectorClause struct {
	field, param string
	k            int // 0 for RANGE
	radius       float64
	attributes   []string // in the syntax of a query
	filter       string
}

// ParseHybrid parses the arguments of FT.HYBRID, starting with the name of the index.
func ParseHybrid(d *Definition, args [][]byte) (*Hybrid, error) {
	p := &hybridParser{planner: newPlanner(d, args), fusion: fusion{window: defaultWindow, constant: defaultConstant}}
	p.parseText()
	p.parseVector()
	p.parseSteps()
	if p.err != nil {
		return nil, p.err
	}
	return p.plan(args[0])
}

// parseAlias reads a YIELD_SCORE_AS, if that comes next.
func (p *hybridParser) parseAlias(alias *string) bool {
	found := p.accept("YIELD_SCORE_AS")
	if found {
		*alias = p.next()
	}
	return found
}

// parseOptions reads a count of words, and calls read after each keyword among them.
func (p *hybridParser) parseOptions(alias *string, read func(keyword string)) {
	p.each(p.list(), func() {
		if !p.parseAlias(alias) {
			read(p.keyword())
		}
	})
}

// parseText reads the SEARCH clause. newPlanner has put its first word into p.query.
func (p *hybridParser) parseText() {
	if p.query == "2" { // the number of searches
		p.query = p.next()
	}
	if !strings.EqualFold(p.query, "SEARCH") {
		p.bad("Expected SEARCH")
	}
	p.option = "SEARCH"
	p.query = p.next()
	for p.err == nil && !p.accept("VSIM") {
		switch {
		case p.parseAlias(&p.textAlias):
		case p.accept("SCORER"):
			p.commonOption()
		default:
			p.bad("Expected SCORER, YIELD_SCORE_AS or VSIM")
		}
	}
}

func (p *hybridParser) parseVector() {
	v := &p.vector
	var isField, isParam bool
	v.field, isField = strings.CutPrefix(p.next(), "@")
	v.param, isParam = strings.CutPrefix(p.next(), "$")
	if !isField || !isParam {
		p.bad("Expected @field and $parameter")
	}
	v.k = defaultNeighbors
	if p.accept("KNN") {
		p.parseOptions(&p.vectorAlias, p.parseNeighborOption)
	} else if p.accept("RANGE") {
		v.k, v.radius = 0, -1
		p.parseOptions(&p.vectorAlias, p.parseRangeOption)
		if v.radius < 0 {
			p.fail(errors.New("Missing required argument RADIUS"))
		}
	}
	if p.accept("FILTER") {
		p.parseFilter()
	}
	p.parseAlias(&p.vectorAlias)
}

func (p *hybridParser) parseNeighborOption(keyword string) {
	switch keyword {
	case "K":
		p.vector.k = p.integer(1, MaxResults)
	case "EF_RUNTIME":
		p.vector.set(keyword, strconv.Itoa(p.integer(1, MaxResults)))
	case "SHARD_K_RATIO": // permits a less accurate answer
		p.float(0, 1)
	default:
		p.unknown()
	}
}

func (p *hybridParser) parseRangeOption(keyword string) {
	switch keyword {
	case "RADIUS":
		p.vector.radius = p.float(0, math.MaxFloat64)
	case "EPSILON":
		p.vector.set(keyword, formatNumber(p.float(0, math.MaxFloat64)))
	default:
		p.unknown()
	}
}

// parseFilter reads the filter of the vector search, which is a query, or a count of words that start with a query.
func (p *hybridParser) parseFilter() {
	if !p.more() || strings.Trim(p.rest[0], "0123456789") != "" || p.rest[0] == "" {
		p.vector.filter = p.next()
		return
	}
	p.each(p.list(), func() {
		p.vector.filter = p.next()
		for p.more() {
			switch p.keyword() {
			case "POLICY":
				policy := "ADHOC_BF"
				if p.choice("BATCHES", "ADHOC", policy) == 0 {
					policy = "BATCHES"
				}
				p.vector.set("HYBRID_POLICY", policy)
			case "BATCH_SIZE":
				p.vector.set("BATCH_SIZE", strconv.Itoa(p.integer(1, math.MaxInt32)))
			default:
				p.unknown()
			}
		}
	})
}

func (p *hybridParser) parseFusion() {
	if p.combines {
		p.bad("Expected it only once")
	}
	p.combines = true
	f := &p.fusion
	f.linear = p.choice("RRF", "LINEAR") == 1
	f.alpha, f.beta = defaultAlpha, defaultBeta
	var hasAlpha, hasBeta bool
	p.parseOptions(&p.sumAlias, func(keyword string) {
		switch {
		case keyword == "WINDOW":
			f.window = p.integer(1, MaxResults)
		case keyword == "CONSTANT" && !f.linear:
			f.constant = p.float(0, math.MaxFloat32)
		case keyword == "ALPHA" && f.linear:
			f.alpha, hasAlpha = p.float(-math.MaxFloat32, math.MaxFloat32), true
		case keyword == "BETA" && f.linear:
			f.beta, hasBeta = p.float(-math.MaxFloat32, math.MaxFloat32), true
		default:
			p.unknown()
		}
	})
	if hasAlpha != hasBeta {
		p.fail(errors.New("Bad arguments for LINEAR: Expected both ALPHA and BETA"))
	}
	p.parseAlias(&p.sumAlias)
}

func (p *hybridParser) parseSteps() {
	for p.more() {
		switch keyword := p.keyword(); keyword {
		case "PARAMS", "TIMEOUT", "FORMAT":
			p.commonOption()
		case "COMBINE":
			p.parseFusion()
		case "LOAD":
			p.parseEarlyLoad()
		case "NOSORT": // permits any order
		case "DIALECT", "WITHCURSOR", "EXPLAINSCORE":
			p.fail(Unsupported(keyword + " in FT.HYBRID"))
		default:
			if !p.parseStep() {
				p.unknown()
			}
		}
	}
	if !p.limited {
		p.limit(0, defaultCount)
	}
}

// parseEarlyLoad plans a LOAD before all steps of other kinds, as RediSearch does. Its syntax puts LOAD after the steps that use the fields.
func (p *hybridParser) parseEarlyLoad() {
	p.parseLoad()
	last := len(p.deferred) - 1
	p.deferred = slices.Insert(p.deferred[:last], p.loads, p.deferred[last])
	p.loads++
}

// plan plans the final steps first, because they reveal what the two searches must load.
func (p *hybridParser) plan(index []byte) (*Hybrid, error) {
	h := &Hybrid{fusion: p.fusion}
	if p.loads == 0 {
		p.bind("__key", p.addColumn(column{kind: keyColumn}))
	}
	h.sum = p.addColumn(column{kind: scoreColumn})
	if p.sumAlias != "" || p.loads == 0 {
		p.bindNew(cmp.Or(p.sumAlias, scoreName), h.sum)
	}
	h.Text.yield = p.addYield(p.textAlias)
	h.Vector.yield = p.addYield(p.vectorAlias)
	if _, taken := p.names[scoreName]; !taken {
		p.names[scoreName] = h.sum
	}
	p.r.phases = []*phase{{order: []sortKey{{column: h.sum, descending: true}}, count: unlimited}}
	var err error
	if h.final, err = p.planSteps(); err != nil {
		return nil, err
	}
	common := commonArguments(h.final, p.params)
	if err = h.Text.planText(p.def, index, p.query, p.scorer, p.fusion.window, common); err != nil {
		return nil, err
	}
	return h, h.Vector.planVector(p.def, index, &p.vector, p.fusion.window, common)
}

// addYield returns a column for the score of one search, or -1 if the command gives that score no name.
func (p *hybridParser) addYield(alias string) int {
	if alias == "" {
		return -1
	}
	return p.bindNew(alias, p.addColumn(column{kind: scoreColumn}))
}
