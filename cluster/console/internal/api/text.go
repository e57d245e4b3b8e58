package api

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
	"github.com/sextantdb/sextant/resp"
)

// maxTextBytes is how much of a key name or an element is shown.
const maxTextBytes = 2 << 10

// escape renders bytes as unambiguous text. Invalid UTF-8, control characters and invisible
// characters such as direction overrides become escape sequences.
func escape(b []byte) string {
	var out strings.Builder
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		if i := strings.IndexRune("\\\n\r\t", r); i >= 0 {
			out.WriteString(`\` + `\nrt`[i:i+1])
		} else if r != utf8.RuneError && unicode.IsPrint(r) {
			out.WriteRune(r)
		} else {
			for _, c := range b[:size] {
				fmt.Fprintf(&out, `\x%02x`, c)
			}
		}
		b = b[size:]
	}
	return out.String()
}

// abbreviate escapes at most maxTextBytes.
func abbreviate(b []byte) string { return abbreviatePart(live.Part{Data: b, Size: len(b)}) }

func abbreviatePart(p live.Part) string {
	shown := p.Data[:min(len(p.Data), maxTextBytes)]
	if len(shown) == p.Size {
		return escape(shown)
	}
	return fmt.Sprintf("%s… (%d more bytes)", escape(shown), p.Size-len(shown))
}

// words renders a list of arguments on one line.
func words(args []resp.Value) string {
	return joinWords(len(args), func(i int) string { return abbreviate(args[i].Str) })
}

// joinWords stops asking for words once the line exceeds maxTextBytes.
func joinWords(count int, wordAt func(int) string) string {
	var out []string
	size := 0
	for i := range count {
		if size > maxTextBytes {
			out = append(out, fmt.Sprintf("… (%d more)", count-i))
			break
		}
		word := wordAt(i)
		if word == "" || strings.ContainsAny(word, ` "`) {
			word = `"` + strings.ReplaceAll(word, `"`, `\"`) + `"`
		}
		out, size = append(out, word), size+len(word)
	}
	return strings.Join(out, " ")
}

// parseFields reads lists such as "a=1,b=2".
func parseFields(text, separator, assign string) map[string]string {
	fields := map[string]string{}
	for item := range strings.SplitSeq(text, separator) {
		if name, value, ok := strings.Cut(item, assign); ok {
			fields[name] = value
		}
	}
	return fields
}

// number returns 0 for text that is not an integer.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// field and elem return the zero value for a missing part, so that an unexpected reply cannot cause a panic.
func field(v resp.Value, name string) resp.Value {
	f, _ := v.Get(name)
	return f
}

func elem(v resp.Value, i int) resp.Value {
	if i < len(v.Elems) {
		return v.Elems[i]
	}
	return resp.Value{}
}
