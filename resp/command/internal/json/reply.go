package json

import (
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/value"
)

// A reply may take baseReplyBytes plus replyBytesPerByte for each byte of the documents that it reads. A whole document
// always fits, but repeated matches and indentation cannot multiply it without bound.
const (
	baseReplyBytes    = 64 << 20
	replyBytesPerByte = 8

	errReplyTooLong resp.Error = "ERR reply is too long"
	errReplyFormat  resp.Error = "ERR wrong reply format"
	errFormatRESP2  resp.Error = "ERR FORMAT argument is not supported on RESP2"
)

// replyFormat is the argument of FORMAT.
type replyFormat string

const (
	formatString  replyFormat = "STRING"  // one JSON text
	formatStrings replyFormat = "STRINGS" // one JSON text for each match
	formatExpand1 replyFormat = "EXPAND1" // RESP3 types for numbers, Booleans and null
	formatExpand  replyFormat = "EXPAND"  // RESP3 types throughout
)

// parseFormat accepts the default format of the command, and the expanded ones.
func (c *call) parseFormat(word []byte, standard replyFormat) (format replyFormat, ok bool) {
	format = replyFormat(word)
	switch {
	case !c.resp3():
		c.Fail(errFormatRESP2)
	case format != standard && format != formatExpand1 && format != formatExpand:
		c.Fail(errReplyFormat)
	default:
		return format, true
	}
	return "", false
}

// room returns how many more bytes the reply may take.
func (c *call) room() int { return c.replyLimit - (c.Out.Len() - c.replyStart) }

// withinLimit replaces a reply that is too long with an error.
func (c *call) withinLimit() (ok bool) {
	if c.Err == "" && (c.room() < 0 || c.printer.Full()) {
		c.Fail(errReplyTooLong)
	}
	return c.Err == ""
}

// beginText starts a JSON text, and endText appends it to the reply.
func (c *call) beginText() *value.JSONPrinter {
	c.printer.Buf, c.printer.Limit = c.printer.Buf[:0], c.room()
	return &c.printer
}

func (c *call) endText() {
	if c.withinLimit() {
		c.Out.Bulk(c.printer.Buf)
	}
}

func (c *call) writeText(v value.JSONNode) {
	c.beginText().Print(v)
	c.endText()
}

// printMatches prints the matches as an array or, for a legacy path, the first of them.
// found is false if a legacy path has none.
func (c *call) printMatches(legacy bool) (found, ok bool) {
	p := &c.printer
	if legacy {
		first, ok := c.firstMatch()
		p.Print(first)
		return first.Kind() != 0, ok
	}
	p.Open('[')
	n, ok := c.eachMatch(func(i int, v value.JSONNode) {
		if !p.Full() {
			p.Entry(i)
			p.Print(v)
		}
	})
	p.Close(']', n)
	return true, ok
}

// writeMatches appends an array with the reply of write for each match.
func (c *call) writeMatches(write func(value.JSONNode)) {
	mark := c.Out.Defer()
	n, ok := c.eachMatch(func(_ int, v value.JSONNode) {
		if c.withinLimit() {
			write(v)
		}
	})
	if ok {
		c.Out.EndArray(mark, n)
	}
}

func (c *call) writeNumber(v value.JSONNode) {
	if n, ok := v.Int(); ok {
		c.Out.Int(n)
	} else {
		c.Out.Double(v.Float())
	}
}

func (c *call) writeFormatted(v value.JSONNode, format replyFormat) {
	switch kind := v.Kind(); {
	case format == formatStrings, format == formatExpand1 && kind&(value.JSONString|containers) != 0:
		c.writeText(v)
	case kind == value.JSONBool:
		c.Out.Bool(v.Bool())
	case kind == value.JSONArray:
		c.Out.Array(v.Len())
		c.writeEntries(v, func(v value.JSONNode) { c.writeFormatted(v, format) })
	case kind == value.JSONObject:
		c.Out.Map(v.Len())
		c.writeEntries(v, func(v value.JSONNode) { c.writeFormatted(v, format) })
	default:
		c.writeRESP(v)
	}
}

// writeRESP appends a value in the form of JSON.RESP.
func (c *call) writeRESP(v value.JSONNode) {
	switch v.Kind() {
	case value.JSONNull:
		c.Out.Null()
	case value.JSONBool:
		c.Out.Simple(strconv.FormatBool(v.Bool()))
	case value.JSONInteger, value.JSONFloat:
		c.writeNumber(v)
	case value.JSONString:
		c.Out.Bulk(v.Text())
	case value.JSONArray:
		c.Out.Array(1 + v.Len())
		c.Out.Simple("[")
		c.writeEntries(v, c.writeRESP)
	case value.JSONObject:
		c.Out.Array(1 + 2*v.Len())
		c.Out.Simple("{")
		c.writeEntries(v, c.writeRESP)
	}
}

func (c *call) writeEntries(v value.JSONNode, write func(value.JSONNode)) {
	for it := v.Entries(0); it.Next(); {
		if it.Name != nil {
			c.Out.Bulk(it.Name)
		}
		write(it.Value)
	}
}
