package ft

import (
	"math"
	"slices"
	"sort"
	"unsafe"

	"github.com/sextantdb/sextant/resp/command/expr"
)

type grouping struct {
	keys     []int // columns
	reducers []reducer
}

type reducerKind uint8

const (
	reduceCount reducerKind = iota
	reduceSum
	reduceAverage
	reduceMin
	reduceMax
	reduceDeviation
	reduceQuantile
	reduceDistinct
	reduceList
	reduceFirst
)

var reducerKinds = map[string]reducerKind{
	"COUNT": reduceCount, "SUM": reduceSum, "AVG": reduceAverage, "MIN": reduceMin, "MAX": reduceMax, "STDDEV": reduceDeviation,
	"QUANTILE": reduceQuantile, "COUNT_DISTINCT": reduceDistinct, "COUNT_DISTINCTISH": reduceDistinct, "TOLIST": reduceList,
	"FIRST_VALUE": reduceFirst,
}

type reducer struct {
	kind          reducerKind
	input, output int // columns
	quantile      float64
	by            phase // only its order, for FIRST_VALUE
}

// accumulator is the state of a reducer in one group. Merging the accumulators of shards loses nothing.
type accumulator struct {
	n, x     float64 // the number of values, and their sum, extreme or mean
	squares  float64 // the sum of squared deviations from the mean
	numbers  []float64
	distinct map[string]struct{} // encoded values
	first    *row
}

func (c *collector) group(key []byte) []accumulator {
	g, found := c.groups[string(key)]
	if !found {
		g = make([]accumulator, len(c.grouping.reducers))
		c.groups[string(key)] = g
		c.hold(2*mapEntryBytes + len(key) + len(g)*int(unsafe.Sizeof(accumulator{})))
	}
	return g
}

// itemsOf returns the items of a column that holds a list, or else its one value.
func (r *row) itemsOf(column int) []expr.Value {
	if v := &r.values[column]; v.IsList() {
		return v.Items()
	}
	return r.values[column : column+1]
}

// addToGroups extends c.key by the remaining keys. A row whose key is a list belongs to one group for each item.
func (c *collector) addToGroups(r *row, keys []int) {
	if len(keys) == 0 {
		g := c.group(c.key)
		for i := range g {
			c.reduce(&c.grouping.reducers[i], &g[i], r)
		}
		return
	}
	items, start := r.itemsOf(keys[0]), len(c.key)
	if len(items) == 0 {
		items = make([]expr.Value, 1)
	}
	for i := 0; i < len(items) && c.spend(16+len(c.key)) == nil; i++ {
		c.key = appendValue(c.key[:start], &items[i])
		if c.held+len(c.key) > MaxResultBytes {
			c.fail(ErrResultSize)
		}
		c.addToGroups(r, keys[1:])
	}
}

func (c *collector) reduce(f *reducer, a *accumulator, r *row) {
	switch f.kind {
	case reduceCount:
		a.n++
	case reduceFirst:
		c.offerFirst(f, a, r)
	case reduceDistinct:
		c.addDistinct(a, r.values[f.input:f.input+1])
	case reduceList:
		c.addDistinct(a, r.itemsOf(f.input))
	case reduceSum, reduceAverage, reduceMin, reduceMax, reduceDeviation, reduceQuantile:
		items := r.itemsOf(f.input)
		for i := range items {
			if x, ok := items[i].Float(); ok && f.kind == reduceQuantile {
				a.numbers = append(a.numbers, x)
				c.hold(8)
			} else if ok {
				a.combine(f.kind, 1, x, 0)
			}
		}
	}
}

func (a *accumulator) combine(kind reducerKind, n, x, squares float64) {
	switch {
	case n == 0:
	case a.n == 0:
		a.x, a.squares = x, squares
	case kind == reduceMin:
		a.x = min(a.x, x)
	case kind == reduceMax:
		a.x = max(a.x, x)
	case kind == reduceDeviation:
		delta := x - a.x
		a.x += delta * n / (a.n + n)
		a.squares += squares + delta*delta*a.n*n/(a.n+n)
	default:
		a.x += x
	}
	a.n += n
}

func (c *collector) addDistinct(a *accumulator, values []expr.Value) {
	for i := range values {
		c.encoded = appendValue(c.encoded[:0], &values[i])
		if _, found := a.distinct[string(c.encoded)]; c.spend(len(c.encoded)) != nil || found || values[i].IsNull() {
			continue
		}
		if a.distinct == nil {
			a.distinct = map[string]struct{}{}
			c.hold(4 * mapEntryBytes)
		}
		a.distinct[string(c.encoded)] = struct{}{}
		c.hold(mapEntryBytes + len(c.encoded))
	}
}

func (c *collector) offerFirst(f *reducer, a *accumulator, r *row) {
	if a.first == nil {
		a.first = &row{}
	} else if f.by.compare(r, a.first) < 0 {
		c.hold(-a.first.size())
	} else {
		return
	}
	a.first.key, a.first.values = r.key, append(a.first.values[:0], r.values...)
	c.hold(r.size())
}

// partialGroups returns a row for each group, with one encoded accumulator for each reducer.
func (c *collector) partialGroups() (rows []row) {
	for key, g := range c.groups {
		if c.spend(64*len(g)) != nil {
			break
		}
		r := row{key: []byte(key), values: make([]expr.Value, len(g))}
		for i, a := range g {
			b := appendInt(appendFloat(appendFloat(appendFloat(make([]byte, 0, 32), a.n), a.x), a.squares), len(a.numbers))
			for _, x := range a.numbers {
				b = appendFloat(b, x)
			}
			b = appendInt(b, len(a.distinct))
			for encoded := range a.distinct {
				b = append(b, encoded...)
			}
			if a.first != nil {
				b = appendValues(appendBytes(b, a.first.key), a.first.values)
			}
			r.values[i] = expr.Text(b)
		}
		c.hold(r.size())
		rows = append(rows, r)
	}
	return rows
}

func (c *collector) mergeGroup(r *row) {
	g := c.group(r.key)
	for i := range g {
		f, a, d := &c.grouping.reducers[i], &g[i], decoder{rest: r.values[i].Bytes()}
		a.combine(f.kind, d.float(), d.float(), d.float())
		for range d.integer(len(d.rest) / 8) {
			a.numbers = append(a.numbers, d.float())
			c.hold(8)
		}
		for range d.integer(len(d.rest)) {
			c.addDistinct(a, []expr.Value{d.value()})
		}
		if f.kind == reduceFirst {
			if first := (row{key: d.text(), values: d.values()}); d.require(len(first.values) == c.width) {
				c.offerFirst(f, a, &first)
			}
		}
		c.fail(d.err)
	}
}

func (c *collector) finishGroups() (rows []row) {
	for key, g := range c.groups {
		if c.spend(64*c.width) != nil {
			break
		}
		r := row{key: []byte(key), values: make([]expr.Value, c.width)}
		d := decoder{rest: r.key}
		for _, column := range c.grouping.keys {
			r.values[column] = d.value()
		}
		for i := range g {
			f := &c.grouping.reducers[i]
			r.values[f.output] = f.result(&g[i])
		}
		c.fail(d.err)
		c.hold(r.size())
		rows = append(rows, r)
	}
	return rows
}

func (f *reducer) result(a *accumulator) expr.Value {
	x := a.x
	switch f.kind {
	case reduceCount:
		x = a.n
	case reduceSum, reduceMin, reduceMax:
		if a.n == 0 {
			x = [...]float64{reduceSum: math.NaN(), reduceMin: math.Inf(1), reduceMax: math.Inf(-1)}[f.kind]
		}
	case reduceAverage:
		x /= a.n
	case reduceDeviation:
		x = math.Sqrt(a.squares / max(a.n-1, 1))
	case reduceQuantile:
		x = math.NaN()
		if len(a.numbers) > 0 {
			slices.Sort(a.numbers)
			x = a.numbers[max(int(math.Ceil(f.quantile*float64(len(a.numbers))))-1, 0)]
		}
	case reduceDistinct:
		x = float64(len(a.distinct))
	case reduceList:
		items := make([]expr.Value, 0, len(a.distinct))
		for encoded := range a.distinct {
			d := decoder{rest: []byte(encoded)}
			items = append(items, d.value())
		}
		sort.Slice(items, func(i, j int) bool { return compareValues(&items[i], &items[j], false) < 0 })
		return expr.List(items)
	case reduceFirst:
		return a.first.values[f.input]
	}
	return expr.Number(x)
}
