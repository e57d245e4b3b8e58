package json

import "github.com/sextantdb/sextant/store/value"

func (c *call) debugHelp() {
	c.Help(
		"MEMORY <key> [path]",
		"    Return the memory of values in bytes.",
		"LENGTH <key>",
		"    Return the number of top-level items.",
		"ITEMS <key> <start> <stop>",
		"    Return the paths and the abbreviated values of a range of top-level items.")
}

func (c *call) debugMemory() {
	switch {
	case !c.atMost(4) || !c.compile(3) || !c.open(c.Argv[2]):
	case c.exists():
		c.inspect(inspection{kinds: allKinds, noMatch: errNoPath}, func(v value.JSONNode) {
			size := v.MemBytes()
			c.scanned(int(size))
			c.Out.Int(size)
		})
	case c.path.Legacy:
		c.Out.Int(0)
	default:
		c.Out.Array(0)
	}
}

func (c *call) debugLength() {
	switch {
	case !c.open(c.Argv[2]):
	case c.exists():
		c.Out.Int(int64(value.JSONLen(c.root)))
	default:
		c.Out.Int(0)
	}
}

// debugItems serves the console, which pages through a document without reading all of it.
func (c *call) debugItems() {
	const maxIndex, maxValueBytes = 1 << 48, 4 << 10
	start, ok := c.IntIn(3, 0, maxIndex)
	if !ok {
		return
	}
	stop, ok := c.IntIn(4, 0, maxIndex)
	if !ok || !c.open(c.Argv[2]) {
		return
	}
	mark, words := c.Out.Defer(), 0
	write := func(path []byte, v value.JSONNode) {
		p := c.beginText()
		p.Limit = maxValueBytes
		p.Print(v)
		if p.Full() {
			p.Buf = append(p.Buf[:maxValueBytes], "..."...)
		}
		c.Out.Bulk(path)
		c.Out.Bulk(p.Buf)
		words += 2
	}
	path := []byte("$")
	if c.exists() && c.root.Kind()&containers == 0 && start == 0 {
		write(path, c.root)
	}
	for i, it := start, c.root.Entries(int(start)); i <= stop && it.Next(); i++ {
		path = value.AppendJSONPath(path[:1], it.Name, int(i))
		write(path, it.Value)
	}
	c.Out.EndArray(mark, words)
}
