package live

import (
	"bufio"
	"bytes"
	"errors"
	"strconv"

	"github.com/sextantdb/sextant/resp"
)

const (
	maxPartBytes = 4 << 10
	maxParts     = 4 // of a message that matches a pattern
)

var errFrame = errors.New("its reply is malformed")

// Part is the start of a string that a node has sent.
type Part struct {
	Data []byte
	Size int // of the whole string
}

// readFrame returns the parts of a RESP2 line or array, and at least one. Unlike resp.Reader, it skips what exceeds maxPartBytes, so a
// huge value costs no memory.
func readFrame(in *bufio.Reader) ([]Part, error) {
	head, err := readLine(in)
	if err != nil {
		return nil, err
	}
	count := 1
	if head.Data[0] == '*' {
		if count, err = strconv.Atoi(string(head.Data[1:])); err != nil || count < 1 || count > maxParts {
			return nil, errFrame
		}
		head.Data = nil
	}
	parts := make([]Part, count)
	for i := range parts {
		if head.Data == nil || i > 0 {
			if head, err = readLine(in); err != nil {
				return nil, err
			}
		}
		if parts[i], err = readScalar(in, head); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// readLine returns a line that is not empty, without its end.
func readLine(in *bufio.Reader) (line Part, _ error) {
	for {
		chunk, err := in.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return line, err
		}
		line.Data = append(line.Data, chunk[:min(len(chunk), maxPartBytes-len(line.Data))]...)
		if line.Size += len(chunk); err == nil {
			break
		}
	}
	if line.Size -= len("\r\n"); line.Size < 1 {
		return line, errFrame
	}
	line.Data = line.Data[:min(len(line.Data), line.Size)]
	return line, nil
}

func readScalar(in *bufio.Reader, head Part) (Part, error) {
	switch text := head.Data[1:]; head.Data[0] {
	case '+', ':':
		return Part{text, head.Size - 1}, nil
	case '-':
		return Part{}, resp.Error(text)
	case '$':
		size, err := strconv.ParseUint(string(text), 10, 40)
		if err != nil {
			return Part{}, errFrame
		}
		start, err := in.Peek(min(int(size), maxPartBytes))
		if err != nil {
			return Part{}, err
		}
		part := Part{bytes.Clone(start), int(size)}
		_, err = in.Discard(part.Size + len("\r\n"))
		return part, err
	}
	return Part{}, errFrame
}

// Call is a line of MONITOR.
type Call struct {
	Ms         int64
	DB, Client string
	Args       [][]byte // the last one is incomplete if the line was cut
}

// ParseCall reads a line such as `1339518083.107412 [0 127.0.0.1:60866] "get" "k"`, which may be cut anywhere after the command's name.
func ParseCall(line []byte) (c Call, ok bool) {
	stamp, rest, _ := bytes.Cut(line, []byte(" ["))
	origin, rest, found := bytes.Cut(rest, []byte(`] "`))
	seconds, err := strconv.ParseFloat(string(stamp), 64)
	if !found || err != nil {
		return c, false
	}
	db, client, _ := bytes.Cut(origin, []byte(" "))
	c = Call{Ms: int64(seconds * 1000), DB: string(db), Client: string(client)}
	text := make([]byte, 0, len(rest))
	for more := true; more; {
		start := len(text)
		for len(rest) > 0 && rest[0] != '"' {
			char, n := unescape(rest)
			text, rest = append(text, char...), rest[n:]
		}
		c.Args = append(c.Args, text[start:len(text):len(text)])
		rest, more = bytes.CutPrefix(rest, []byte(`" "`))
	}
	return c, true
}

// unescape returns the first byte of quoted text and the length of its notation. An incomplete escape sequence has no byte.
func unescape(text []byte) (char []byte, n int) {
	switch {
	case text[0] != '\\':
		return text[:1], 1
	case len(text) < 2 || text[1] == 'x' && len(text) < 4:
		return nil, len(text)
	case text[1] == 'x':
		value, _ := strconv.ParseUint(string(text[2:4]), 16, 8) // a node sends only hexadecimal digits
		return []byte{byte(value)}, 4
	}
	if i := bytes.IndexByte([]byte("nrtab"), text[1]); i >= 0 {
		return []byte{"\n\r\t\a\b"[i]}, 2
	}
	return text[1:2], 2
}
