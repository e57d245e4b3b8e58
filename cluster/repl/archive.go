package repl

import "github.com/sextantdb/sextant/store/journal"

// ReadFull fills p from a cursor that belongs to no replica. It reports false if the journal does not have those bytes.
func (e *Engine) ReadFull(c *journal.Cursor, p []byte) bool {
	for buf := []byte(nil); len(p) > 0; {
		next, ok := e.asPrimary.tail.next(c, &buf)
		if !ok || len(next) == 0 {
			return false
		}
		n := copy(p, next)
		c.Advance(n)
		p = p[n:]
	}
	return true
}
