package command

import (
	"github.com/sextantdb/sextant/resp"
)

// ErrClientState refuses a command that would add to the state of a client that has no headroom left.
const ErrClientState resp.Error = "OOM command not allowed when used memory > 'maxmemory': " +
	"this client has too many subscriptions, watched or awaited keys, or unacknowledged stream entries"

// limitedHost is a Host that limits the state that its clients keep on a full node.
type limitedHost interface {
	Headroom(held, wanted int64) int64
	MayKeep(names [][]byte) bool
}

// Headroom returns how many of the wanted bytes a client may add to the state that it holds.
func (c *Ctx) Headroom(held, wanted int64) int64 {
	if h, ok := c.Host.(limitedHost); ok {
		return h.Headroom(held, wanted)
	}
	return wanted
}

// MayKeep reports whether the connection has the headroom to watch, await or subscribe to names.
func (c *Ctx) MayKeep(names [][]byte) bool {
	h, ok := c.Host.(limitedHost)
	return !ok || h.MayKeep(names)
}
