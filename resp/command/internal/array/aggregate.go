package array

import (
	"bytes"

	"github.com/sextantdb/sextant/store/value"
)

// operations are the operations of AROP. Each reads a range of the open array and replies.
var operations = []struct {
	name string
	run  func(c *call, low, high uint64)
}{
	{"sum", numeric((*value.ArrayAggregate).Add)},
	{"min", numeric((*value.ArrayAggregate).Min)},
	{"max", numeric((*value.ArrayAggregate).Max)},
	{"and", bitwise(func(a, b int64) int64 { return a & b })},
	{"or", bitwise(func(a, b int64) int64 { return a | b })},
	{"xor", bitwise(func(a, b int64) int64 { return a ^ b })},
	{"match", counting(func(c *call, element []byte) bool { return bytes.Equal(element, c.Argv[5]) })},
	{"used", counting(func(*call, []byte) bool { return true })},
}

func (c *call) aggregate() {
	from, to, ok := c.bounds()
	if !ok {
		return
	}
	for _, op := range operations {
		if !value.EqualFold(c.Argv[4], op.name) {
			continue
		}
		if op.name == "match" {
			ok = c.require(len(c.Argv) == 6, "ERR MATCH requires a value argument")
		} else {
			ok = c.requireArity(len(c.Argv) == 5)
		}
		if ok && c.open() {
			op.run(c, min(from, to), max(from, to))
		}
		return
	}
	c.Fail("ERR unknown operation")
}

func numeric(combine func(*value.ArrayAggregate, []byte)) func(*call, uint64, uint64) {
	return func(c *call, low, high uint64) {
		var result value.ArrayAggregate
		c.array.Scan(low, high, func(_ uint64, element []byte) bool {
			combine(&result, element)
			return true
		})
		if text := result.Text(); text != nil {
			c.Out.Bulk(text)
		} else {
			c.Out.Null()
		}
	}
}

func bitwise(combine func(a, b int64) int64) func(*call, uint64, uint64) {
	return func(c *call, low, high uint64) {
		result, found := int64(0), false
		c.array.Scan(low, high, func(_ uint64, element []byte) bool {
			if n, ok := value.ArrayInteger(element); ok && found {
				result = combine(result, n)
			} else if ok {
				result, found = n, true
			}
			return true
		})
		if found {
			c.Out.Int(result)
		} else {
			c.Out.Null()
		}
	}
}

func counting(matches func(*call, []byte) bool) func(*call, uint64, uint64) {
	return func(c *call, low, high uint64) {
		var n int64
		c.array.Scan(low, high, func(_ uint64, element []byte) bool {
			if matches(c, element) {
				n++
			}
			return true
		})
		c.Out.Int(n)
	}
}
