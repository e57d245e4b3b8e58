package quicklist

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// Matches visits the indexes of the elements equal to s among the first count or, with back, among the last count in reverse
// order, until fn returns false. It reads each node once.
func (l *List) Matches(s []byte, count int, back bool, fn func(i int) bool) {
	wanted := probe{element: s}
	for k, passed := 0, 0; k < l.row.len() && passed < count; k++ {
		nd, first := l.row.at(k), passed
		if back {
			nd = l.row.at(l.row.len() - 1 - k)
			first = l.n - passed - int(nd.n)
		}
		if nd.lacks(&wanted) {
			passed += int(nd.n)
			continue
		}
		nd = l.readable(nd)
		if nd.plain {
			if bytes.Equal(nd.pack(), s) && !fn(first) {
				return
			}
		} else if !PackMatches(nd.pack(), s, count-passed, back, func(i int) bool { return fn(first + i) }) {
			return
		}
		passed += int(nd.n)
	}
}

// PackMatches is Matches for one listpack. It reports false if fn did.
func PackMatches(p listpack.Pack, s []byte, count int, back bool, fn func(i int) bool) bool {
	later := make([]int, 0, 32) // a listpack is faster to search forwards
	for at, i, n := p.First(), 0, p.Len(); ; i++ {
		found, skipped := p.Search(at, s, 0)
		i += skipped
		if found < 0 || !back && i >= count {
			break
		}
		if !back && !fn(i) {
			return false
		}
		if back && i >= n-count {
			later = append(later, i)
		}
		at = p.Next(found)
	}
	for _, i := range slices.Backward(later) {
		if !fn(i) {
			return false
		}
	}
	return true
}
