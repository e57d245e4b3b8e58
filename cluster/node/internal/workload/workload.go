// Package workload attributes the cost of commands to slots and keys. It implements CLUSTER SLOT-STATS and HOTKEYS.
package workload

import (
	"sync"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/store/slot"
)

// Recorder holds a node's statistics. The zero value records nothing. Its methods are safe for concurrent use.
type Recorder struct {
	// View returns the topology. It is nil outside cluster mode, and immutable once the node serves.
	View func() *topology.View

	slots slotStats
	hot   hotKeys
}

// cost is what one call used.
type cost struct{ nanos, bytesIn, bytesOut int64 }

var keyRefs = sync.Pool{New: func() any { return new([]command.KeyRef) }}

// Active reports whether Record has anything to do. It is cheap enough to guard every call.
func (r *Recorder) Active() bool {
	return r.slots.counting.Load() != nil || r.hot.running.Load() != nil
}

// Record accounts for a finished call. A transaction counts as its commands, and a script as one call on its declared keys.
func (r *Recorder) Record(c *command.Ctx, nanos int64) {
	if c.InScript || !c.Cmd.HasKeys() {
		return
	}
	keys := keyRefs.Get().(*[]command.KeyRef)
	defer keyRefs.Put(keys)
	*keys, _ = c.Cmd.KeysOf(c.Argv, (*keys)[:0], true)
	if len(*keys) == 0 {
		return
	}
	used := cost{nanos: nanos, bytesIn: observe.RequestBytes(c.Argv)}
	if c.Conn != nil {
		used.bytesOut = int64(c.ReplyBytes)
	}
	first := (*keys)[0]
	sl := slot.Of(c.Argv[first.Index])
	if c.Txn != nil && c.Txn.Store() != nil && first.Access&command.NotKey == 0 {
		if grouped, ok := c.Txn.Store().Groups().Match(c.Argv[first.Index]); ok {
			sl = grouped
		}
	}
	if counters := r.slots.counting.Load(); counters != nil {
		counters[sl].add(used)
	}
	if s := r.hot.running.Load(); s != nil && first.Access&command.NotKey == 0 {
		s.record(sl, c.Argv, *keys, used)
	}
}

// ownedSlots returns the slots of this node's shard, or all slots outside cluster mode.
func (r *Recorder) ownedSlots() slot.Set {
	if r.View == nil {
		return slot.SetOf(slot.Range{Last: slot.Count - 1})
	}
	if v := r.View(); v.Primary >= 0 {
		return slot.SetOf(v.Nodes[v.Primary].Ranges...)
	}
	return slot.Set{}
}
