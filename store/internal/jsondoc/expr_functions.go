package jsondoc

import (
	"math"
	"slices"
)

// call applies a function. As in Redis, an unknown name or a wrong number of arguments gives no value.
func (q *Query) call(e *expr, name string, args []result) result {
	switch {
	case name == "concat" && len(args) > 0:
		var text []byte
		for _, arg := range args {
			if arg.only().Kind() != String || !q.spend(arg.only().Len()) || len(text)+arg.only().Len() > maxComputedBytes {
				return result{}
			}
			text = append(text, arg.only().Text()...)
		}
		return single(Node{b: appendInlineText(nil, text)})
	case len(args) == 1:
		return q.callUnary(name, args[0])
	case len(args) != 2:
	case name == "append":
		return q.appended(args[0], args[1])
	case name == "index" && args[1].only().Kind()&anyNumber != 0:
		return args[0].element(args[1].only().Float())
	case name == "match" || name == "search":
		if args[0].only().Kind() != String || args[1].only().Kind() != String {
			return outcomes[false]
		}
		pattern := args[1].only().Text()
		if name == "match" {
			pattern = slices.Concat([]byte("^(?:"), pattern, []byte(")$"))
		}
		return outcomes[q.matchesPattern(&e.test, args[0].only().Text(), pattern)]
	}
	return result{}
}

// maxComputedBytes bounds a string or an array that a function builds.
const maxComputedBytes = 512 << 20

func (q *Query) callUnary(name string, arg result) (r result) {
	switch name {
	case "length":
		if n, ok := q.length(arg); ok {
			return single(intNode(int64(n)))
		}
	case "count":
		return single(intNode(int64(len(arg.nodes))))
	case "value":
		return single(result{nodes: arg.nodes}.only())
	case "first":
		return arg.element(0)
	case "last":
		return arg.element(-1)
	case "abs", "ceiling", "floor":
		return single(adjustNumber(name, arg.only()))
	case "sum", "min", "max", "avg", "stddev":
		return single(floatNode(q.aggregate(name, arg)))
	case "keys":
		r.list = !arg.list && len(arg.nodes) > 1 || arg.only().Kind() == Object
		for _, v := range arg.nodes {
			if !r.list || v.Kind() != Object {
				continue
			}
			for it := v.Entries(0); it.Next() && q.spend(len(it.Name)); {
				q.keep(&r, Node{b: appendInlineText(nil, it.Name)})
			}
		}
	}
	return r
}

// element selects from what someElement visits. A negative index counts from the end.
func (r result) element(index float64) result {
	v, n := r.only(), len(r.nodes)
	if v.Kind() == Array {
		n = v.Len()
	}
	index = math.Trunc(index)
	if index < 0 {
		index += float64(n)
	}
	switch {
	case index < 0 || index >= float64(n) || v.Kind()&^Array != 0:
		return result{}
	case v.Kind() == Array:
		return single(v.Element(int(index)))
	}
	return single(r.nodes[int(index)])
}

func adjustNumber(name string, v Node) Node {
	if v.Kind()&anyNumber == 0 {
		return Node{}
	}
	switch n, isInt := v.Int(); {
	case isInt && name != "abs":
		return v
	case isInt && n != math.MinInt64:
		return intNode(max(n, -n))
	case isInt:
	case name == "abs":
		return floatNode(math.Abs(v.Float()))
	case v.Float() < math.MinInt64 || v.Float() >= math.MaxInt64:
	case name == "floor":
		return intNode(int64(math.Floor(v.Float())))
	default:
		return intNode(int64(math.Ceil(v.Float())))
	}
	return Node{}
}

// aggregate returns NaN unless r is a sequence of at least one number.
func (q *Query) aggregate(name string, r result) float64 {
	n, sum, least, most := 0.0, 0.0, math.Inf(1), math.Inf(-1)
	mixed := q.someElement(r, func(v Node) bool {
		if v.Kind()&anyNumber == 0 {
			return true
		}
		f := v.Float()
		n, sum, least, most = n+1, sum+f, min(least, f), max(most, f)
		return false
	})
	if mixed || n == 0 {
		return math.NaN()
	}
	if name != "stddev" {
		return map[string]float64{"sum": sum, "min": least, "max": most, "avg": sum / n}[name]
	}
	var squares float64
	q.someElement(r, func(v Node) bool {
		d := v.Float() - sum/n
		squares += float64(d * d)
		return false
	})
	return math.Sqrt(squares / n)
}

// appended returns the elements of a sequence, or a single value, followed by item. Several values in item become one array.
func (q *Query) appended(sequence, item result) result {
	last := item.only()
	if item.list || len(item.nodes) > 1 {
		p := Printer{Limit: int(min(q.budget, maxComputedBytes))}
		p.Open('[')
		for i := 0; i < len(item.nodes) && !p.Full(); i++ {
			p.Entry(i)
			p.Print(item.nodes[i])
		}
		p.Close(']', len(item.nodes))
		if q.spend(len(p.Buf)) && !p.Full() {
			array, _ := new(Builder).Parse(p.Buf, Float64) // an array that is too deep gives no value
			last = array.Node
		}
	}
	if last.Kind() == 0 {
		return result{}
	}
	all := result{list: true}
	sequence.list = sequence.only().Kind() != Array
	q.someElement(sequence, func(v Node) bool { q.keep(&all, v); return false })
	q.keep(&all, last)
	return all
}
