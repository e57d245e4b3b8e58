package server

import "github.com/sextantdb/sextant/resp"

// This file lets a handler look beyond the running request.

// NextInput returns the input that has been read behind the running request. REQUIRES: called inside Handler.Command.
func NextInput(c *Conn) []byte { return c.cur[min(c.curUsed, len(c.cur)):] }

// maxPeekBytes bounds the input that PeekRequests parses.
const maxPeekBytes = 256 << 10

// PeekRequests calls visit for the complete requests at the start of NextInput, until it returns false. The arguments are valid only
// during the call. REQUIRES: called inside Handler.Command.
func PeekRequests(c *Conn, visit func(argv [][]byte) bool) {
	var parser resp.Parser
	var reused [][]byte
	rest := NextInput(c)
	for rest = rest[:min(len(rest), maxPeekBytes)]; len(rest) > 0; {
		argv, n, malformed := parser.Next(rest, reused, resp.Limits{MaxBulk: maxPeekBytes})
		if malformed != "" || n == 0 || len(argv) == 0 || !visit(argv) {
			return
		}
		rest, reused = rest[n:], argv[:0]
	}
}

// ReadAhead raises the limit of LimitInput to size bytes until UnlimitInput, as far as memory allows. On the loop.
func ReadAhead(c *Conn, size int) {
	if c.limited {
		c.UnlimitInput()
		c.limited, c.readAhead = true, size
	}
}

// mayReadAhead stays well below the limits at which a client is closed, because the next read may double the buffer.
func mayReadAhead(c *Conn) bool {
	s, size := c.srv, len(c.in)
	set := s.settings.Load()
	return size < min(c.readAhead, set.QueryBuffer/4) && !s.budget.Exceeded() &&
		(set.ClientMemory == 0 || s.ClientBytes()+int64(size) < set.ClientMemory/4)
}
