package value

import "github.com/sextantdb/sextant/store/value/internal/listpack"

// packDistinct reports whether n groups of width elements in a valid listpack all begin with different elements.
func packDistinct(p listpack.Pack, n, width int) bool {
	var index listpack.Index
	return index.Build(p, n, width)
}
