package node

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store/snapshot"
)

// This file lets SHUTDOWN NOSAVE end a slow script. Its writes stay in memory until the node exits, so they must not reach a client,
// a file or another node. The journal does not have them, and the shutdown can still hand the shard over.

var errPartialScript = errors.New("the data has a part of a script that SHUTDOWN NOSAVE has stopped")

// scriptDropper decides whether a slow script ends for a shutdown. It is immutable.
type scriptDropper struct {
	ending *ending
	source *snapshot.Source
	shard  *host.ShardDriver
	repl   *repl.Engine
	view   func() *topology.View // returns nil outside cluster mode
	log    *logging.Log
}

// drop implements dispatch.Options.DropScript.
func (d scriptDropper) drop(halfway bool) bool {
	e := d.ending
	if !e.underWay() {
		return false
	}
	view := d.view()
	onlyCopy := halfway && view != nil && clustermode.OwnsSlots(view) && d.repl.Status().Attached == 0
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.ContainsFunc(e.requests, func(r shutdownRequest) bool { return r.dropsScripts(onlyCopy) }) {
		return false
	}
	if halfway && !e.dropped {
		e.dropped = true
		isolateData(d.source, d.shard, errPartialScript)
		d.log.Warning("SHUTDOWN NOSAVE has stopped a script halfway. The node discards its writes, and refuses to read, write or save keys. " +
			"If this shutdown fails, repeat it. FORCE exits even if data is lost.")
	}
	return true
}

// dropsScripts reports whether r ends a slow script. A signal lets it finish, and so does SAFE if that would spoil a shard's only copy.
func (r shutdownRequest) dropsScripts(onlyCopy bool) bool {
	o := r.options
	return r.why == requestedByUser && !r.aborted && o.Save == admin.SaveNever && (!onlyCopy || !o.Safe || o.Force)
}

// isolateData ends expiry, eviction and slot moves for good, and makes every later snapshot fail with reason.
func isolateData(source *snapshot.Source, role *host.ShardDriver, reason error) {
	source.Refuse(reason)
	role.Step(shard.Hold{Reason: shard.HoldPartial, On: true})
}
