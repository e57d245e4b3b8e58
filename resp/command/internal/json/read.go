package json

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	numbers    = value.JSONInteger | value.JSONFloat
	containers = value.JSONArray | value.JSONObject
	allKinds   = value.JSONNull | value.JSONBool | numbers | value.JSONString | containers

	maxPaths                   = 1024 // of one JSON.GET
	errTooManyPaths resp.Error = "ERR too many paths; the limit is 1024"
)

// getOptions appends the paths of JSON.GET to paths, and applies its other arguments.
func (c *call) getOptions(paths [][]byte) (_ [][]byte, format replyFormat, ok bool) {
	format = formatString
	for args := c.Argv[2:]; len(args) > 0; args = args[1:] {
		var option *[]byte
		switch word := args[0]; {
		case command.Is(word, "INDENT"):
			option = &c.printer.Indent
		case command.Is(word, "NEWLINE"):
			option = &c.printer.Newline
		case command.Is(word, "SPACE"):
			option = &c.printer.Space
		case command.Is(word, "NOESCAPE"): // Redis ignores it too
			continue
		case !command.Is(word, "FORMAT"):
			paths = append(paths, word)
			continue
		}
		args = args[1:]
		if len(args) == 0 {
			return nil, "", c.atMost(0)
		}
		if option != nil {
			*option = args[0]
			continue
		}
		format, ok = c.parseFormat(args[0], formatString)
		if !ok {
			return nil, "", false
		}
	}
	if len(paths) > maxPaths {
		c.Fail(errTooManyPaths)
		return nil, "", false
	}
	if len(paths) == 0 {
		paths = append(paths, legacyRoot)
	}
	return paths, format, true
}

func (c *call) get() {
	var few [4][]byte
	paths, format, ok := c.getOptions(few[:0])
	switch {
	case !ok || !c.open(c.Argv[1]):
	case !c.exists():
		c.Out.Null()
	case format != formatString:
		c.getExpanded(paths, format)
	case len(paths) > 1:
		c.getSeveral(paths)
	case c.check(c.path.Compile(paths[0])):
		c.beginText()
		if c.printPath(c.path.Legacy) {
			c.endText()
		}
	}
}

func (c *call) printPath(legacy bool) (ok bool) {
	found, ok := c.printMatches(legacy)
	if ok && !found {
		c.Fail(errNoPath)
	}
	return ok && found
}

// getSeveral replies with an object that has a member for each distinct path. One JSONPath makes all values arrays.
func (c *call) getSeveral(paths [][]byte) {
	legacy := true
	for _, path := range paths {
		if !c.check(c.path.Compile(path)) {
			return
		}
		legacy = legacy && c.path.Legacy
	}
	p := c.beginText()
	p.Open('{')
	for i, path := range paths {
		if slices.ContainsFunc(paths[:i], func(earlier []byte) bool { return slices.Equal(earlier, path) }) {
			continue
		}
		p.Entry(i)
		p.Name(path)
		if !c.withinLimit() || !c.check(c.path.Compile(path)) || !c.printPath(legacy) {
			return
		}
	}
	p.Close('}', len(paths))
	c.endText()
}

func (c *call) getExpanded(paths [][]byte, format replyFormat) {
	c.Out.Array(len(paths))
	for i := 0; i < len(paths) && c.Err == "" && c.check(c.path.Compile(paths[i])); i++ {
		c.writeMatches(func(v value.JSONNode) { c.writeFormatted(v, format) })
	}
}

func (c *call) mget() {
	keys := c.Argv[1 : len(c.Argv)-1]
	c.computes = true
	if !c.compile(len(c.Argv) - 1) {
		return
	}
	c.Out.Array(len(keys))
	for i := 0; i < len(keys) && c.Err == ""; i++ {
		c.lookUp(keys[i])
		if !c.exists() {
			c.Out.Null()
			continue
		}
		c.beginText()
		if found, ok := c.printMatches(c.path.Legacy); ok && !found {
			c.Out.Null()
		} else if ok {
			c.endText()
		}
	}
}

// inspection is a read with one reply for each match. An empty error stands for a null reply.
type inspection struct {
	kinds value.JSONKind // other matches of a JSONPath give null
	noKey resp.Error     // for a JSONPath
	// For a legacy path:
	legacyNoKey, noMatch, wrongKind resp.Error
}

func (c *call) failOrNull(err resp.Error) {
	if err == "" {
		c.Out.Null()
	} else {
		c.Fail(err)
	}
}

func (c *call) inspect(in inspection, write func(value.JSONNode)) {
	if !c.exists() {
		if c.path.Legacy {
			in.noKey = in.legacyNoKey
		}
		c.failOrNull(in.noKey)
		return
	}
	if !c.path.Legacy {
		c.writeMatches(func(v value.JSONNode) {
			if v.Kind()&in.kinds == 0 {
				c.Out.Null()
			} else {
				write(v)
			}
		})
		return
	}
	switch first, ok := c.firstMatch(); {
	case !ok:
	case first.Kind() == 0:
		c.failOrNull(in.noMatch)
	case first.Kind()&in.kinds == 0:
		c.Fail(in.wrongKind)
	default:
		write(first)
	}
}

func (c *call) writeLen(v value.JSONNode) { c.Out.Int(int64(v.Len())) }

func (c *call) strLen() {
	if c.atMost(3) && c.openPath() {
		c.inspect(inspection{kinds: value.JSONString, noKey: errNoKey, noMatch: errNoPath, wrongKind: errWrongValue + "string"}, c.writeLen)
	}
}

func (c *call) arrLen() {
	if c.atMost(3) && c.openPath() {
		c.inspect(inspection{kinds: value.JSONArray, noKey: errNoKey, noMatch: errNoPath, wrongKind: errNotArray}, c.writeLen)
	}
}

func (c *call) objLen() {
	if c.atMost(3) && c.openPath() {
		c.inspect(inspection{kinds: value.JSONObject, noKey: errNotObject, wrongKind: errWrongValue + "object"}, c.writeLen)
	}
}

func (c *call) objKeys() {
	if c.atMost(3) && c.openPath() {
		c.inspect(inspection{kinds: value.JSONObject, noKey: errNoKey, wrongKind: errNotObject}, func(v value.JSONNode) {
			c.Out.Array(v.Len())
			c.writeEntries(v, func(value.JSONNode) {})
		})
	}
}

func (c *call) typeOf() {
	if !c.atMost(3) || !c.openPath() {
		return
	}
	if c.resp3() {
		c.Out.Array(1)
	}
	c.inspect(inspection{kinds: allKinds}, func(v value.JSONNode) { c.Out.BulkString(v.Kind().String()) })
}

func (c *call) respValues() {
	c.computes = true
	if c.atMost(3) && c.openPath() {
		c.inspect(inspection{kinds: allKinds, noMatch: errNoPath}, c.writeRESP)
	}
}

// clampIndex returns the element nearest to an index that may count from the end, or 0 if there is none.
func clampIndex(index int64, length int) int {
	if index < 0 {
		index += int64(length)
	}
	return int(max(0, min(index, int64(length-1))))
}

// scanned charges n visited values against the reply limit, because repeated matches can multiply a scan as they can a reply.
func (c *call) scanned(n int) { c.replyLimit -= n }

func (c *call) arrIndex() {
	var bounds [2]int64
	for i := 4; i < min(len(c.Argv), 6); i++ {
		var ok bool
		bounds[i-4], ok = c.Int(i)
		if !ok {
			return
		}
	}
	if !c.atMost(6) || !c.openPath() {
		return
	}
	wanted, ok := c.parse(c.Argv[3], value.JSONFloat64)
	if !ok {
		return
	}
	in := inspection{kinds: value.JSONArray, noKey: errNoPath, legacyNoKey: errNoPath, noMatch: errNoPath, wrongKind: errWrongValue + "array"}
	c.inspect(in, func(v value.JSONNode) {
		i, stop := clampIndex(bounds[0], v.Len()), bounds[1]
		if stop <= 0 {
			stop += int64(v.Len())
		}
		for it := v.Entries(i); int64(i) < stop && it.Next(); i++ {
			c.scanned(1)
			if it.Value.Equal(wanted.Node) {
				c.Out.Int(int64(i))
				return
			}
		}
		c.Out.Int(-1)
	})
}
