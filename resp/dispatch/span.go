package dispatch

import (
	"encoding/binary"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/store/slot"
)

// This file serves the requests of a link that use several slots of this shard.

// ownsAll reports whether a request can use all collected slots in one step. A migration that has begun to copy a slot cannot replay
// a command that also uses others. Under the stripes, a true result holds until they are unlocked.
func (w *worker) ownsAll() bool {
	d := w.d
	t := d.barrier.Throttles()
	return !slices.ContainsFunc(w.slots, func(s slot.Slot) bool {
		return t.Freezes(s) || d.endpoint.Copied != nil && d.endpoint.Copied(s) ||
			d.router.Route(command.RouteQuery{Slot: s, Write: true, Mono: w.mono}).Kind != command.Local
	})
}

// linkVersionWord starts the request of AppendVersionRequest.
const linkVersionWord = "\x02"

// AppendVersionRequest encodes a request for the version of slots. Two equal integer replies on one link prove that the node served
// the slots at both times, that no transaction was about to write them, and that their keys did not change in between. The rest
// of the batch may use only these slots.
func AppendVersionRequest(dst []byte, slots []slot.Slot) []byte {
	list := make([]byte, 0, 256)
	for _, s := range slots {
		list = binary.LittleEndian.AppendUint16(list, s)
	}
	return resp.AppendCommand(dst, []byte(linkVersionWord), list)
}

func (w *worker) serveVersion(c *client, list []byte) {
	k := c.forwarding.link
	if k.versioned == nil {
		k.versioned = new(slot.Set)
	}
	*k.versioned, k.confined, w.slots = slot.Set{}, true, w.slots[:0]
	for ; len(list) >= 2; list = list[2:] {
		if s := binary.LittleEndian.Uint16(list) % slot.Count; !k.versioned.Has(s) {
			k.versioned.Add(s)
			w.slots = append(w.slots, s)
		}
	}
	if version, ok := w.version(); ok {
		c.out.Int(int64(version))
	} else {
		c.forwarding.decline(c.out, LinkMustWait)
	}
}

// version adds up counters that only grow. The routes change with the node's role and with the owner of a slot.
func (w *worker) version() (sum uint32, ok bool) {
	d := w.d
	if w.within || !w.reach(w.slots...) {
		return 0, false
	}
	w.txn.ExpectReads()
	defer w.txn.End()
	routes := d.router.Version()
	for _, s := range w.slots {
		sum += w.txn.Version(s)
	}
	held := d.barrier.Blocks(&barrier.Probe{Reasons: d.barrier.SuspectedHolds(w.slots, 0), Access: barrier.AccessAny, Slots: w.slots})
	return sum + uint32(routes) + d.store.GroupsEpoch(), !held && !d.store.HasOtherGroups() && d.gates.Closed()&GateLoading == 0 && w.ownsAll() && d.router.Version() == routes
}

// exceedsVersioned reports whether a request uses a slot that the version request of its batch has left out. k may be nil.
func (k *link) exceedsVersioned(slots []slot.Slot) bool {
	return k != nil && k.confined && slices.ContainsFunc(slots, func(s slot.Slot) bool { return !k.versioned.Has(s) })
}

// RoutesVersion returns a number that grows whenever a slot may have another owner.
func (x *Executor) RoutesVersion() uint64 {
	if router := x.w.d.router; router != nil {
		return router.Version()
	}
	return 0
}
