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

	omitted int // in the first part of a status line: the arguments that readStatus did not keep
}

// readFrame returns the parts of a RESP2 line or array, and at least one. Unlike resp.Reader, it skips what exceeds maxPartBytes, so a
// huge value costs no memory.
func readFrame(in *bufio.Reader) ([]Part, error) {
	kind, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	if kind[0] == '+' {
		_, _ = in.Discard(1) // it is buffered
		return readStatus(in)
	}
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
		line.Size += len(chunk)
		if err == nil {
			break
		}
	}
	line.Size -= len("\r\n")
	if line.Size < 1 {
		return line, errFrame
	}
	line.Data = line.Data[:min(len(line.Data), line.Size)]
	return line, nil
}

func readScalar(in *bufio.Reader, head Part) (Part, error) {
	switch text := head.Data[1:]; head.Data[0] {
	case '+', ':':
		return Part{Data: text, Size: head.Size - 1}, nil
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
		part := Part{Data: bytes.Clone(start), Size: int(size)}
		_, err = in.Discard(part.Size + len("\r\n"))
		return part, err
	}
	return Part{}, errFrame
}
