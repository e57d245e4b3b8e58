package endpoint

import (
	"bytes"
	"errors"

	"github.com/sextantdb/sextant/resp/forwarding"
)

var errMalformedReply = errors.New("malformed reply")

// maxElements bounds the length of an aggregate or a string, so that counts cannot overflow.
const maxElements = 1 << 40

// replyScanner finds the end of a RESP value that may arrive in pieces, without decoding it.
type replyScanner struct {
	values int64 // values that have not begun yet
	skip   int64 // bytes left of the current string, including its CRLF
}

func (s *replyScanner) idle() bool { return s.values == 0 && s.skip == 0 }

// scan consumes a prefix of in, and reports whether the value ends there. An incomplete line is not consumed.
func (s *replyScanner) scan(in []byte) (used int, complete bool, err error) {
	for {
		if s.skip > 0 {
			n := min(s.skip, int64(len(in)-used))
			used, s.skip = used+int(n), s.skip-n
			if s.skip > 0 || s.values == 0 {
				return used, s.skip == 0, nil
			}
		}
		end := bytes.IndexByte(in[used:], '\n')
		if end < 0 {
			return used, false, nil
		}
		if end < 2 {
			return used, false, errMalformedReply
		}
		line := in[used : used+end-1]
		used += end + 1
		s.values = max(s.values-1, 0)
		if err := s.header(line); err != nil {
			return used, false, err
		}
		if s.idle() {
			return used, true, nil
		}
	}
}

func (s *replyScanner) header(line []byte) error {
	switch line[0] {
	case '+', '-', ':', '_', ',', '#', '(', forwarding.LinkDeclined, forwarding.LinkOverflow, forwarding.LinkDeferred, forwarding.LinkResumed:
		return nil
	}
	if string(line[1:]) == "-1" {
		return nil
	}
	var n int64
	for _, digit := range line[1:] {
		n = n*10 + int64(digit-'0')
		if digit-'0' > 9 || n > maxElements {
			return errMalformedReply
		}
	}
	switch line[0] {
	case '$', '=', '!':
		s.skip = n + 2
	case '*', '~', '>':
		s.values += n
	case '%':
		s.values += 2 * n
	case '|':
		s.values += 2*n + 1 // the attributes precede a value
	default:
		return errMalformedReply
	}
	if s.values > maxElements {
		return errMalformedReply
	}
	return nil
}
