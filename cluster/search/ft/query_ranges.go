package ft

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/store/value"
)

// argument reads a number, a name or a parameter.
func (p *queryParser) argument() string {
	switch {
	case p.take("$") || p.cut("+$"):
		return p.param(p.name())
	case p.cut("-$"):
		return strings.TrimPrefix("-"+strings.TrimPrefix(p.param(p.name()), "+"), "--")
	}
	raw := p.until("()[]{}|;,=@" + blanks)
	if raw == "" {
		p.syntaxError()
	}
	return unescape(raw)
}

// bound reads an argument of a range. A parameter cannot make it exclusive.
func (p *queryParser) bound() string {
	s := p.argument()
	if strings.HasPrefix(s, "(") {
		p.syntaxError()
	}
	return s
}

// brackets parses a numeric range, a circle or a vector range.
func (p *queryParser) brackets() *node {
	if p.dialect > 1 && p.take("VECTOR_RANGE") {
		radius := p.number(p.argument())
		q := p.vectorQuery(p.field)
		q.k, q.radius = unlimited, radius
		if radius < 0 {
			p.fail(errors.New("Error parsing vector similarity query: negative radius"))
		}
		p.expect("]")
		p.ranges = append(p.ranges, q)
		return p.add(node{kind: rangeNode, vector: q})
	}
	var args []string
	for ; p.err == nil && len(args) <= 4 && !p.take("]"); p.take(",") {
		if p.cut("(") {
			args = append(args, "("+p.argument())
		} else {
			args = append(args, p.bound())
		}
	}
	switch {
	case len(args) == 4:
		return p.circle(p.field, args)
	case len(args) == 2, len(args) == 1 && p.dialect > 1 && !strings.HasPrefix(args[0], "("):
		return p.between(p.field, args[0], args[len(args)-1])
	}
	p.syntaxError()
	return nil
}

func (p *queryParser) number(s string) float64 {
	f, ok := parseNumber(s)
	if !ok {
		p.fail(fmt.Errorf("Syntax error: Invalid numeric value (%.64s)", s))
	}
	return f
}

// between matches a range, whose bounds are exclusive if they start with a parenthesis.
func (p *queryParser) between(f *Field, low, high string) *node {
	empty := false
	bound := func(s string, inward float64) float64 {
		s, exclusive := strings.CutPrefix(s, "(")
		n := p.number(s)
		if exclusive {
			n, empty = math.Nextafter(n, inward), empty || n == inward
		}
		return n
	}
	n := node{kind: numberNode, field: f, low: bound(low, math.Inf(1)), high: bound(high, math.Inf(-1))}
	n.excludesLow, n.excludesHigh = strings.HasPrefix(low, "("), strings.HasPrefix(high, "(")
	if !p.searchable(f, Numeric) || empty {
		n = node{}
	}
	return p.add(n)
}

func (p *queryParser) comparison() *node {
	operators := []string{"==", "!=", ">=", "<=", ">", "<"}
	i := slices.IndexFunc(operators, p.take)
	if i < 0 || p.dialect == 1 {
		p.syntaxError()
		return nil
	}
	x := p.bound()
	bounds := [][2]string{{x, x}, {x, x}, {x, "inf"}, {"-inf", x}, {"(" + x, "inf"}, {"-inf", "(" + x}}[i]
	n := p.between(p.field, bounds[0], bounds[1])
	if operators[i] == "!=" {
		return p.combine(notNode, n)
	}
	return n
}

var metersPerUnit = map[string]float64{"m": 1, "km": 1000, "mi": 1609.34, "ft": 0.3048}

// circle matches the locations within a longitude, a latitude, a radius and its unit.
func (p *queryParser) circle(f *Field, args []string) *node {
	const wholeEarth = 4e7
	unit := metersPerUnit[fold(args[3])]
	c := &value.GeoShape{Center: value.GeoPoint{Lon: p.number(args[0]), Lat: p.number(args[1])}, Unit: 1}
	c.Radius = min(p.number(args[2])*unit, wholeEarth)
	if !c.Center.Valid() || !(c.Radius > 0) {
		p.fail(errors.New("Syntax error: Invalid GeoFilter coordinates, radius or unit"))
	}
	if !p.searchable(f, Geo) {
		return p.add(node{})
	}
	return p.add(node{kind: geoNode, field: f, circle: c})
}

// vectorQuery reads the parameter that holds the vector.
func (p *queryParser) vectorQuery(f *Field) *vectorQuery {
	p.expect("$")
	param := p.name()
	blob := p.rawParam(param)
	if !p.searchable(f, Vector) {
		return &vectorQuery{}
	}
	o := &f.vector
	if err := o.check(blob); err != nil {
		p.fail(fmt.Errorf("Error parsing vector similarity query: query %w", err))
		return &vectorQuery{}
	}
	return &vectorQuery{
		field: f, exact: decodeVector[float64](o, nil, blob), effort: o.searchEffort, epsilon: o.epsilon, param: param,
	}
}

func (p *queryParser) knn() *vectorQuery {
	p.expect("[")
	p.expect("KNN")
	k, err := strconv.Atoi(p.argument())
	if err != nil || k < 0 {
		p.syntaxError()
	} else if k > MaxResults {
		p.fail(errLimit("the k of KNN", MaxResults))
	}
	p.expect("@")
	q := p.vectorQuery(p.fieldName())
	if p.err != nil {
		return nil
	}
	q.k, q.radius, q.alias = k, math.Inf(1), "__"+q.field.Name+"_score"
	n := &node{vector: q}
	for p.err == nil && !p.take("]") {
		p.setAttribute(n, p.name(), p.argument())
	}
	p.attributes(n)
	return q
}
