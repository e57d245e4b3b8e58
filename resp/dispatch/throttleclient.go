package dispatch

import "github.com/sextantdb/sextant/resp/command"

var _ command.Conn = face{}

// Throttle implements command.Conn.
func (f face) Throttle() (release func()) {
	if f.c.Throttled() {
		return nil
	}
	f.c.Throttle()
	return func() { f.c.Do(f.c.Unthrottle) }
}
