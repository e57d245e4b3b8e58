package json

import (
	"bytes"
	"math"
	"math/big"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	maxStringBytes = 512 << 20
	maxElements    = math.MaxInt32

	errOverflow      resp.Error = "ERR numeric overflow"
	errNotFinite     resp.Error = "ERR result is not a number"
	errIndex         resp.Error = "ERR index out of bounds"
	errStringTooLong resp.Error = "ERR the string would exceed 512 MB"
	errArrayTooLong  resp.Error = "ERR the array would have too many elements"
)

// update is a write with one result for each match.
type update struct {
	event   string
	kinds   value.JSONKind // other matches are left alone, and have no result
	noMatch resp.Error     // for a legacy path
	size    int            // of what is added to each match
}

// runUpdate changes each distinct match once and fills c.results. It calls plan for all matches before it calls apply for any,
// so an error changes nothing. apply gets the result of plan and returns the final one; it must not use the match's Node.
func (c *call) runUpdate(
	u update, plan func(value.JSONMatch) (value.JSONNode, resp.Error), apply func(value.JSONMatch, value.JSONNode) value.JSONNode,
) (ok bool) {
	if !c.exists() {
		c.Fail(errNoKey)
		return false
	}
	matches, ok := c.locateMatches()
	if !ok {
		return false
	}
	c.usedWide, c.results, c.order = false, c.results[:0], c.order[:0]
	for i, m := range matches {
		var result value.JSONNode
		if m.Kind()&u.kinds != 0 {
			var err resp.Error
			if result, err = plan(m); err != "" {
				c.Fail(err)
				return false
			}
			c.order = append(c.order, i)
		}
		c.results = append(c.results, result)
	}
	if c.path.Legacy && len(c.order) == 0 && u.noMatch != "" {
		c.Fail(u.noMatch)
		return false
	}
	if !c.mayCopy(len(c.order), u.size) {
		return false
	}
	if len(c.order) > 0 {
		c.lastResult = c.order[len(c.order)-1]
	}
	slices.SortFunc(c.order, func(a, b int) int { return bytes.Compare(matches[b].Location, matches[a].Location) })
	for n, i := range c.order {
		if n > 0 && bytes.Equal(matches[i].Location, matches[c.order[n-1]].Location) {
			c.results[i] = c.results[c.order[n-1]]
			continue
		}
		c.results[i] = apply(matches[i], c.results[i])
		if !c.usedWide {
			c.propagateMatches(matches[i])
		}
	}
	c.commit(u.event)
	c.replyLimit = math.MaxInt // the write has happened, so its reply must not become an error
	if c.usedWide {
		c.propagateResults(matches)
	}
	return true
}

// writeResults replies with all results or, for a legacy path, with that of the last match.
func (c *call) writeResults(legacy bool, write func(value.JSONNode)) {
	results := c.results
	if legacy {
		results = results[c.lastResult : c.lastResult+1]
	} else {
		c.Out.Array(len(results))
	}
	for _, result := range results {
		if result.Kind() == 0 {
			c.Out.Null()
		} else {
			write(result)
		}
	}
}

func (c *call) replace(m value.JSONMatch, v value.JSONNode) value.JSONNode {
	c.edit().Set(m.Location, v)
	return v
}

func intOf(v value.JSONNode) int {
	n, _ := v.Int()
	return int(n)
}

func (c *call) numIncrBy() {
	c.arithmetic("json.numincrby", (*big.Int).Add, func(a, b float64) float64 { return a + b }, func(a, b int64) (int64, bool) {
		sum := a + b
		return sum, sum > a == (b > 0)
	})
}

func (c *call) numMultBy() {
	c.arithmetic("json.nummultby", (*big.Int).Mul, func(a, b float64) float64 { return a * b }, func(a, b int64) (int64, bool) {
		product := a * b
		return product, a == 0 || product/a == b && (a != -1 || b != math.MinInt64)
	})
}

// arithmetic follows Redis, in which the integers of an array stay exact up to 2^64 - 1, and other integers up to 2^63 - 1.
func (c *call) arithmetic(
	event string, wide func(z, a, b *big.Int) *big.Int, floats func(a, b float64) float64, ints func(a, b int64) (result int64, fits bool),
) {
	if !c.openPath() {
		return
	}
	operand, ok := c.parse(c.Argv[3], value.JSONFloat64)
	if !ok {
		return
	}
	plan := func(m value.JSONMatch) (none value.JSONNode, _ resp.Error) {
		if operand.Kind()&numbers == 0 {
			return none, "ERR bad input number"
		}
		a, aIsInt := m.Int()
		b, bIsInt := operand.Int()
		if aIsInt && bIsInt {
			if result, fits := ints(a, b); fits {
				return c.builder.Int(result), ""
			} else if !m.Location.InArray() {
				return none, errOverflow
			}
		}
		// Release 0.3.0 uses floats for an operand from 2^63, and journals the command. Later releases journal the result.
		replaysFloats := c.Obeys() && (!aIsInt || !bIsInt)
		if m.Exact() && operand.Exact() && m.Location.InArray() && !replaysFloats {
			c.usedWide = true
			switch result := wide(new(big.Int), m.BigInt(), operand.BigInt()); {
			case result.IsInt64():
				return c.builder.Int(result.Int64()), ""
			case result.IsUint64():
				return c.builder.Uint(result.Uint64()), ""
			case !c.Propagated(): // otherwise the source has stored a float
				return none, errOverflow
			}
		}
		if result := floats(m.Float(), operand.Float()); !math.IsInf(result, 0) {
			return c.builder.Float(result), ""
		}
		return none, errNotFinite
	}
	u := update{event: event, kinds: numbers}
	if !c.resp3() {
		u.noMatch = errNoPath + " or does not contains a number" // Redis's wording
	}
	switch {
	case !c.runUpdate(u, plan, c.replace):
	case c.resp3():
		c.writeResults(false, c.writeNumber)
	case c.path.Legacy:
		c.writeResults(true, c.writeText)
	default:
		p := c.beginText()
		p.Open('[')
		for i, result := range c.results {
			p.Entry(i)
			p.Print(result)
		}
		p.Close(']', len(c.results))
		c.endText()
	}
}

func (c *call) toggle() {
	plan := func(m value.JSONMatch) (value.JSONNode, resp.Error) { return c.builder.Bool(!m.Bool()), "" }
	if !c.openPath() || !c.runUpdate(update{event: "json.toggle", kinds: value.JSONBool, noMatch: errNoPath + " or not a bool"}, plan, c.replace) {
		return
	}
	c.writeResults(c.path.Legacy, func(v value.JSONNode) {
		switch {
		case c.path.Legacy:
			c.Out.BulkString(strconv.FormatBool(v.Bool()))
		case v.Bool():
			c.Out.Int(1)
		default:
			c.Out.Int(0)
		}
	})
}

func (c *call) strAppend() {
	path := 2
	if len(c.Argv) == 3 {
		path = len(c.Argv) // omitted
	}
	if !c.atMost(4) || !c.compile(path) || !c.open(c.Argv[1]) {
		return
	}
	suffix, ok := c.parse(c.Argv[len(c.Argv)-1], value.JSONFloat64)
	if !ok {
		return
	}
	var text []byte
	if suffix.Kind() == value.JSONString {
		text = suffix.Text()
	}
	plan := func(m value.JSONMatch) (none value.JSONNode, _ resp.Error) {
		switch {
		case suffix.Kind() != value.JSONString:
			return none, errWrongValue + "string"
		case m.Len()+len(text) > maxStringBytes:
			return none, errStringTooLong
		}
		return c.builder.Int(int64(m.Len() + len(text))), ""
	}
	apply := func(m value.JSONMatch, length value.JSONNode) value.JSONNode {
		c.edit().AppendText(m.Location, text)
		return length
	}
	if c.runUpdate(update{event: "json.strappend", kinds: value.JSONString, noMatch: errNoPath + " or not a string", size: len(text)}, plan, apply) {
		c.writeResults(c.path.Legacy, c.writeNumber)
	}
}

func (c *call) arrAppend() {
	c.insert("json.arrappend", c.Argv[3:], func(length int) int64 { return int64(length) })
}

func (c *call) arrInsert() {
	if index, ok := c.Int(3); ok {
		c.insert("json.arrinsert", c.Argv[4:], func(length int) int64 {
			if index < 0 {
				return index + int64(length)
			}
			return index
		})
	}
}

func (c *call) insert(event string, texts [][]byte, position func(length int) int64) {
	u, depth := update{event: event, kinds: value.JSONArray, noMatch: errNotArray}, 0
	c.values = c.values[:0]
	for _, text := range texts {
		v, ok := c.parse(text, value.JSONFloat64)
		if !ok {
			return
		}
		c.values, depth, u.size = append(c.values, v.Node), max(depth, v.Depth), u.size+len(text)
	}
	plan := func(m value.JSONMatch) (none value.JSONNode, _ resp.Error) {
		switch at := position(m.Len()); {
		case at < 0 || at > int64(m.Len()):
			return none, errIndex
		case m.Location.Depth()+1+depth > value.JSONMaxDepth:
			return none, resp.Error("ERR " + value.ErrJSONTooDeep.Error())
		case m.Len() > maxElements-len(texts):
			return none, errArrayTooLong
		}
		return c.builder.Int(int64(m.Len() + len(texts))), ""
	}
	apply := func(m value.JSONMatch, length value.JSONNode) value.JSONNode {
		c.edit().Insert(m.Location, int(position(intOf(length)-len(texts))), c.values)
		return length
	}
	if c.openPath() && c.runUpdate(u, plan, apply) {
		c.writeResults(c.path.Legacy, c.writeNumber)
	}
}

func (c *call) planLength(m value.JSONMatch) (value.JSONNode, resp.Error) {
	return c.builder.Int(int64(m.Len())), ""
}

func (c *call) arrPop() {
	format, path, index, ok := formatStrings, 2, int64(-1), true
	if len(c.Argv) > 3 && command.Is(c.Argv[2], "FORMAT") {
		path = 4
		if !c.Propagated() { // a replication stream is RESP2, and its replies are discarded
			format, ok = c.parseFormat(c.Argv[3], formatStrings)
		}
	}
	if len(c.Argv) > path+1 {
		if n, isInt := value.ParseInt(c.Argv[path+1]); isInt { // Redis ignores any other word
			index = n
		}
	}
	if !ok || !c.atMost(path+2) || !c.compile(path) || !c.open(c.Argv[1]) {
		return
	}
	if c.path.Legacy && format != formatStrings {
		c.Fail("ERR Legacy paths are supported only with FORMAT STRINGS")
		return
	}
	room := int64(c.room())
	plan := func(m value.JSONMatch) (none value.JSONNode, _ resp.Error) {
		if m.Len() > 0 && !c.path.Legacy && !c.Propagated() { // repeated matches multiply the reply
			room -= replyBytesPerByte * m.Element(clampIndex(index, m.Len())).MemBytes()
			if room < 0 {
				return none, errReplyTooLong
			}
		}
		return c.planLength(m)
	}
	apply := func(m value.JSONMatch, length value.JSONNode) (popped value.JSONNode) {
		if intOf(length) > 0 {
			i, e := clampIndex(index, intOf(length)), c.edit()
			popped = c.builder.Copy(e.Doc.Root().At(m.Location).Element(i))
			e.Remove(m.Location, i, 1)
		}
		return popped
	}
	if c.runUpdate(update{event: "json.arrpop", kinds: value.JSONArray, noMatch: errNotArray}, plan, apply) {
		c.writeResults(c.path.Legacy, func(v value.JSONNode) { c.writeFormatted(v, format) })
	}
}

func (c *call) arrTrim() {
	start, ok := c.Int(3)
	if !ok {
		return
	}
	stop, ok := c.Int(4)
	apply := func(m value.JSONMatch, planned value.JSONNode) value.JSONNode {
		length := intOf(planned)
		first, end := clampIndex(start, length), clampIndex(stop, length)+1
		if start >= int64(length) || first >= end || length == 0 {
			first, end = 0, 0
		}
		c.edit().Remove(m.Location, end, length-end)
		c.edit().Remove(m.Location, 0, first)
		return c.builder.Int(int64(end - first))
	}
	if ok && c.openPath() && c.runUpdate(update{event: "json.arrtrim", kinds: value.JSONArray, noMatch: errNotArray}, c.planLength, apply) {
		c.writeResults(c.path.Legacy, c.writeNumber)
	}
}
