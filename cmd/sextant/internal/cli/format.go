package cli

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Format selects how replies are printed. Each format matches the redis-cli option of the same name.
type Format uint8

// The output formats.
const (
	Standard Format = iota // numbered and quoted, for a terminal
	Raw
	CSV
	JSON
	QuotedJSON
)

// Style is an output format and the delimiters that Raw uses.
type Style struct {
	Format           Format
	ElementDelimiter string
	ReplyDelimiter   string
}

func (s Style) appendReply(b []byte, v resp.Value) []byte {
	switch s.Format {
	case Standard:
		return appendStandard(b, v, "")
	case Raw:
		return append(s.appendRaw(b, v), s.ReplyDelimiter...)
	case CSV:
		return append(appendCSV(b, v), '\n')
	case JSON, QuotedJSON:
		return append(s.appendJSON(b, v), '\n')
	}
	panic(fmt.Sprintf("unknown output format %d", s.Format))
}

// aggregates describes how Standard prints each aggregate type.
var aggregates = map[resp.Kind]struct{ name, marker string }{
	resp.KindArray: {"array", ")"},
	resp.KindSet:   {"set", "~"},
	resp.KindMap:   {"hash", "#"},
	resp.KindPush:  {"push", ")"},
}

func isAggregate(v resp.Value) bool {
	return v.Kind == resp.KindArray || v.Kind == resp.KindSet || v.Kind == resp.KindMap || v.Kind == resp.KindPush
}

func isNumeric(v resp.Value) bool {
	return v.Kind == resp.KindInt || v.Kind == resp.KindDouble || v.Kind == resp.KindBigNumber
}

// appendStandard appends v and a newline. Every line but the first begins with indent.
func appendStandard(b []byte, v resp.Value, indent string) []byte {
	switch {
	case isAggregate(v):
		return appendNumbered(b, v, indent)
	case v.Err() != nil:
		b = fmt.Appendf(b, "(error) %s", v.Str)
	case v.IsNull():
		b = append(b, "(nil)"...)
	case v.Kind == resp.KindInt:
		b = fmt.Appendf(b, "(integer) %d", v.Int)
	case v.Kind == resp.KindDouble:
		b = fmt.Appendf(b, "(double) %s", v.Str)
	case v.Kind == resp.KindBigNumber:
		b = fmt.Appendf(b, "(big number) %s", v.Str)
	case v.Kind == resp.KindBool:
		b = fmt.Appendf(b, "(%s)", v.Text())
	case v.Kind == resp.KindBulk:
		b = resp.AppendQuoted(b, v.Str)
	default:
		b = append(b, v.Str...)
	}
	return append(b, '\n')
}

func appendNumbered(b []byte, v resp.Value, indent string) []byte {
	kind, stride := aggregates[v.Kind], 1
	if len(v.Elems) == 0 {
		return fmt.Appendf(b, "(empty %s)\n", kind.name)
	}
	if v.Kind == resp.KindMap {
		stride = 2
	}
	width := len(strconv.Itoa(len(v.Elems) / stride))
	nested := indent + strings.Repeat(" ", width+2)
	for i := 0; i < len(v.Elems); i += stride {
		if i > 0 {
			b = append(b, indent...)
		}
		b = fmt.Appendf(b, "%*d%s ", width, i/stride+1, kind.marker)
		b = appendStandard(b, v.Elems[i], nested)
		if v.Kind == resp.KindMap {
			b = append(b[:len(b)-1], " => "...)
			if isMultiline(v.Elems[i+1]) {
				b = append(append(b, '\n'), nested...)
			}
			b = appendStandard(b, v.Elems[i+1], nested)
		}
	}
	return b
}

func isMultiline(v resp.Value) bool {
	perLine := 1
	if v.Kind == resp.KindMap {
		perLine = 2
	}
	return len(v.Elems) > perLine || len(v.Elems) == perLine && isMultiline(v.Elems[perLine-1])
}

func (s Style) appendRaw(b []byte, v resp.Value) []byte {
	switch {
	case isAggregate(v):
		for i, e := range v.Elems {
			if v.Kind == resp.KindMap && i%2 == 1 {
				b = append(b, ' ')
			} else if i > 0 {
				b = append(b, s.ElementDelimiter...)
			}
			b = s.appendRaw(b, e)
		}
		return b
	case v.Err() != nil:
		return append(append(b, v.Str...), '\n')
	case v.Kind == resp.KindBool:
		return fmt.Appendf(b, "(%s)", v.Text())
	case v.Kind == resp.KindInt:
		return strconv.AppendInt(b, v.Int, 10)
	}
	return append(b, v.Str...)
}

func appendCSV(b []byte, v resp.Value) []byte {
	switch {
	case isAggregate(v):
		for i, e := range v.Elems {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendCSV(b, e)
		}
		return b
	case v.Err() != nil:
		return resp.AppendQuoted(append(b, "ERROR,"...), v.Str)
	case v.IsNull():
		return append(b, "NULL"...)
	case isNumeric(v) || v.Kind == resp.KindBool:
		return append(b, v.Text()...)
	}
	return resp.AppendQuoted(b, v.Str)
}

func (s Style) appendJSON(b []byte, v resp.Value) []byte {
	switch {
	case v.Kind == resp.KindMap:
		b = append(b, '{')
		for i := 0; i < len(v.Elems); i += 2 {
			if i > 0 {
				b = append(b, ',')
			}
			key := s.appendJSON(nil, v.Elems[i])
			if key[0] != '"' {
				key = appendJSONString(nil, key)
			}
			b = s.appendJSON(append(append(b, key...), ':'), v.Elems[i+1])
		}
		return append(b, '}')
	case isAggregate(v):
		b = append(b, '[')
		for i, e := range v.Elems {
			if i > 0 {
				b = append(b, ',')
			}
			b = s.appendJSON(b, e)
		}
		return append(b, ']')
	case v.IsNull():
		return append(b, "null"...)
	case isNumeric(v) || v.Kind == resp.KindBool:
		return append(b, v.Text()...)
	case v.Err() != nil:
		b = append(b, "error:"...)
	}
	if s.Format == QuotedJSON {
		quoted := resp.AppendQuoted(nil, v.Str)
		return appendJSONString(b, quoted[1:len(quoted)-1])
	}
	return appendJSONString(b, v.Str)
}

// appendJSONString differs from encoding/json in that it preserves bytes that are not valid UTF-8.
func appendJSONString(b, text []byte) []byte {
	b = append(b, '"')
	for _, c := range text {
		if i := strings.IndexByte("\\\"\n\f\r\t\b", c); i >= 0 {
			b = append(b, '\\', `\"nfrtb`[i])
		} else if c < ' ' {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// appendPush appends a RESP3 message that is not the reply to a command.
func (s Style) appendPush(b []byte, v resp.Value) []byte {
	if s.Format != Standard || len(v.Elems) != 2 || v.Elems[0].Text() != "invalidate" || !isAggregate(v.Elems[1]) {
		return s.appendReply(b, v)
	}
	var keys [][]byte
	for _, key := range v.Elems[1].Elems {
		quoted := resp.AppendQuoted(nil, key.Str)
		keys = append(keys, fmt.Appendf(nil, "'%s'", quoted[1:len(quoted)-1]))
	}
	return fmt.Appendf(b, "-> invalidate: %s\n", bytes.Join(keys, []byte(", ")))
}

// isReport reports whether a command returns preformatted text, which every format prints unchanged.
func isReport(argv []string) bool {
	switch name := strings.ToLower(argv[0]); {
	case name == "info" || name == "lolwut":
		return true
	case len(argv) > 1:
		switch name + " " + strings.ToLower(argv[1]) {
		case "client list", "client info", "cluster nodes", "cluster info", "latency graph", "latency doctor",
			"memory doctor", "memory malloc-stats", "debug htstats", "debug htstats-key", "debug client-eviction":
			return true
		}
	}
	return false
}
