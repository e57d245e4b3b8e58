package node

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// This file lets SHUTDOWN NOSAVE end a slow script. Its writes stay in memory until the node exits, so they must not reach a client,
// a file or another node. The journal does not have them, and the shutdown can still hand the shard over.

var errPartialScript = errors.New("the data has a part of a script that SHUTDOWN NOSAVE has stopped")

// dropScript implements dispatch.Options.DropScript.
func (n *Node) dropScript(wrote bool) bool {
	view := n.mode.view()
	e := &n.ending
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.ContainsFunc(e.requests, func(r shutdownRequest) bool { return r.dropsScripts(wrote && view != nil && ownsSlots(view)) }) {
		return false
	}
	if wrote && !e.dropped {
		e.dropped = true
		n.isolateData(errPartialScript)
		n.log.Warning("SHUTDOWN NOSAVE has stopped a script that has written. The node discards those writes, and answers BUSY until it exits.")
	}
	return true
}

// dropsScripts reports whether r ends a slow script. A signal lets it finish. So does SAFE if slots could be left without a server.
func (r shutdownRequest) dropsScripts(endangersSlots bool) bool {
	o := r.options
	return r.why == requestedByUser && !r.aborted && o.Save == admin.SaveNever && (!endangersSlots || !o.Safe || o.Force)
}

// isolateData ends expiry, eviction and slot moves for good, and makes every later snapshot fail with reason.
func (n *Node) isolateData(reason error) {
	n.source.Refuse(reason)
	n.shard.step(shard.Hold{Reason: shard.HoldPartial, On: true})
}
