package command

import (
	"github.com/sextantdb/sextant/resp"
)

// ErrClientState refuses a command that would add more client state than a full node has room for.
const ErrClientState resp.Error = "OOM command not allowed when used memory > 'maxmemory': " +
	"no room for more subscriptions, watched or awaited keys, names, consumers, pending entries or ACL rules"

// Headroom returns how many of the wanted bytes may be added to state that outlives the connection, such as a consumer group.
// held is the current size of that state.
func (c *Ctx) Headroom(held, wanted int64) int64 { return c.Host.Headroom(held, wanted) }

// MayKeep reports whether the state of the connection may grow by bytes.
func (c *Ctx) MayKeep(bytes int64) bool { return c.Host.MayKeep(bytes) }

// MayAllocate reports whether a value may grow by bytes. A command asks if a short request can make it allocate much memory.
// Replicas are always allowed to, so a command that was refused in part must propagate only what it did.
// It may settle the memory count, so an edit that is in progress must be amended again.
func (c *Ctx) MayAllocate(bytes int64) bool { return c.Host.MayAllocate(bytes) }
