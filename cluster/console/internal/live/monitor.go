package live

import (
	"bufio"
	"bytes"
	"strconv"
	"strings"
)

const (
	// Once a line has filled maxPartBytes, which is more than a page shows, its arguments matter only as keys and are cut shorter.
	maxLateArgBytes = 512
	// A line keeps no further arguments after maxLineArgs, or maxLineBytes in total.
	maxLineArgs  = 20_000
	maxLineBytes = 1 << 20
)

// readStatus reads a status line after its '+'. The first part is the text before any quote, and the others are the quoted
// arguments of a line of MONITOR. It cuts each argument separately, so a large value does not hide the keys that follow it.
func readStatus(in *bufio.Reader) ([]Part, error) {
	var head Part
	parts, text := make([]Part, 1, 8), make([]byte, 0, 128)
	for {
		b, err := in.ReadByte()
		switch {
		case err != nil:
			return nil, err
		case b == '\n':
			parts[0] = head
			return parts, nil
		case b == '"':
			start, limit := len(text), maxPartBytes
			if len(parts) > maxLineArgs || start >= maxLineBytes {
				limit = 0
			} else if start >= maxPartBytes {
				limit = maxLateArgBytes
			}
			var size int
			if text, size, err = appendUnquoted(text, in, limit); err != nil {
				return nil, err
			}
			if limit == 0 {
				head.omitted++
			} else {
				parts = append(parts, Part{Data: text[start:len(text):len(text)], Size: size})
			}
		case b != '\r' && len(parts) == 1:
			head.Size++
			if len(text) < maxPartBytes {
				text = append(text, b)
				head.Data = text[:len(text):len(text)]
			}
		}
	}
}

// appendUnquoted reads through the closing quote of an argument, appends up to limit of its bytes, and returns its size.
func appendUnquoted(text []byte, in *bufio.Reader, limit int) (_ []byte, size int, _ error) {
	for need := 1; ; {
		if _, err := in.Peek(need); err != nil {
			return nil, 0, err
		}
		chunk, _ := in.Peek(in.Buffered()) // buffered bytes cannot fail, here or in Discard
		at := 0
		for at < len(chunk) {
			char, n := chunk[at], 1
			if char == '"' {
				_, _ = in.Discard(at + 1)
				return text, size, nil
			}
			if char == '\\' {
				char, n = unescape(chunk[at:])
			}
			if n == 0 {
				break
			}
			if size < limit {
				text = append(text, char)
			}
			at, size = at+n, size+1
		}
		_, _ = in.Discard(at)
		need = len(chunk) - at + 1
	}
}

// unescape returns the byte of the escape sequence that text starts with, and its length, which is 0 if it is incomplete.
func unescape(text []byte) (char byte, n int) {
	switch {
	case len(text) < 2 || text[1] == 'x' && len(text) < 4:
		return 0, 0
	case text[1] == 'x':
		return hexDigit(text[2])<<4 | hexDigit(text[3]), 4
	}
	if i := strings.IndexByte("nrtab", text[1]); i >= 0 {
		return "\n\r\t\a\b"[i], 2
	}
	return text[1], 2
}

// hexDigit relies on the node to send valid digits.
func hexDigit(c byte) byte { return c&0x0f + 9*(c>>6) }

// Call is a line of MONITOR.
type Call struct {
	Ms         int64
	DB, Client string
	Args       []Part // at least the command's name
	Omitted    int    // arguments after those
}

// ParseCall reads the parts of a line such as `1339518083.107412 [0 127.0.0.1:60866] "get" "k"`.
func ParseCall(parts []Part) (_ Call, ok bool) {
	stamp, rest, _ := bytes.Cut(parts[0].Data, []byte(" ["))
	origin, found := bytes.CutSuffix(rest, []byte("] "))
	seconds, err := strconv.ParseFloat(string(stamp), 64)
	if !found || err != nil || len(parts) < 2 {
		return Call{}, false
	}
	db, client, _ := bytes.Cut(origin, []byte(" "))
	return Call{Ms: int64(seconds * 1000), DB: string(db), Client: string(client), Args: parts[1:], Omitted: parts[0].omitted}, true
}
