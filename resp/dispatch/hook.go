package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects package forwarding to the request path.

// Endpoint is what the dispatcher needs from the cluster endpoint. Open, SingleShard, Offset and Subscriptions are required.
type Endpoint struct {
	// Open returns the Forwarder of a new endpoint client. It is called on the client's loop.
	Open func(*Entry) forwarding.Forwarder
	// SingleShard reports whether one shard owns all slots and none of them is being moved.
	SingleShard func() bool
	// Copied reports whether a migration has begun to copy a slot.
	Copied func(slot.Slot) bool
	// Offset returns the end of the replication stream.
	Offset func() int64
	// Subscriptions is told of the subscriptions of endpoint clients.
	Subscriptions channel.Watcher
	// SoleDatabase, if not nil, reports whether clients must keep to database 0 for now.
	SoleDatabase func() bool
	// MemberUser, if not nil, returns the user name of a login by node identity, or "" if the node expects none.
	MemberUser func() string
	// Advisor proposes key groups.
	Advisor ScriptAdvisor
	// ServedSlots returns the slots in which this replica may serve the reader port, or nil. The set is immutable. A slot leaves it before
	// a migration deletes any of its keys.
	ServedSlots func() *slot.Set
	// Report returns one line about the node's copy, for the entry nodes with a reader port.
	Report func() string
	// Script returns the text of a cached script. Without it, a link declines every EVALSHA after LinkHasScripts.
	Script func(digest []byte) (body string, cached bool)
}

// OverLink reports whether the running command came from an endpoint's link, whose redirections name node ids.
func (w *worker) OverLink() bool { return w.client.hook().IsLink() }

// singleShard reports whether all slots are routed alike, and no migration copies the effects of some of them.
func (d *Dispatcher) singleShard() bool {
	if d.barrier.Throttles().FreezesAny() {
		return false
	}
	return d.endpoint.SingleShard()
}

// mayUseAnyKey reports whether c's unit may span slots. Under the unit's stripes, a true result holds until they are unlocked.
func (w *worker) mayUseAnyKey(c *client) bool { return c.hook().ForClient() && w.d.singleShard() }

// crossesShards reports whether the collected slots of an endpoint client's request differ although they must not.
func (w *worker) crossesShards(c *client) bool {
	return c.hook().ForClient() && w.exceedsReach(c.hook())
}

func (w *worker) exceedsReach(h *forwarding.Hook) bool {
	spans := slices.ContainsFunc(w.slots, func(s slot.Slot) bool { return s != w.slots[0] })
	return h.ExceedsVersion(w.slots) || spans && !w.d.singleShard() && (!h.MaySpan() || !w.ownsAll())
}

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

// hookPath implements forwarding.Path.
type hookPath struct{ c *client }

func (p hookPath) Serve(argv [][]byte) bool { return p.c.worker().serve(p.c, argv) == postponed }
func (p hookPath) Took() int64              { return p.c.worker().took }
func (p hookPath) Discard()                 { p.c.worker().discard(p.c) }
func (p hookPath) Unwatch()                 { p.c.worker().unwatch(p.c) }
func (p hookPath) ForgetNeed()              { p.c.worker().need = need{} }
func (p hookPath) UpdateCost()              { p.c.updateCost() }

func (p hookPath) Need() (offset int64, read bool) {
	n := p.c.worker().need
	return n.total, n.read
}

func (p hookPath) CancelWait() {
	p.c.cancelWait()
	p.c.sess.Clear(session.AskingOnce)
	p.c.updateCost()
}

func (p hookPath) AdmitQueued(argv [][]byte) (*command.Command, resp.Error) {
	w := p.c.worker()
	cmd, err := w.finder.Find(argv)
	if err == "" {
		err = w.refusal(p.c, cmd, argv, cmd.Flags, 0)
	}
	if err == "" && cmd.Flags&command.InMulti != 0 {
		err = resp.ErrNotInMulti
	}
	if err != "" {
		w.d.observer.Rejected(w.index, cmd, err)
	}
	return cmd, err
}

// Version adds up counters that only grow. The routes change with the node's role and with the owner of a slot.
func (p hookPath) Version(slots []slot.Slot) (sum uint32, ok, yielded bool) {
	c, w, d := p.c, p.c.worker(), p.c.w.d
	w.client, w.argv, w.sole, w.known, w.slots = c, nil, 0, nil, append(w.slots[:0], slots...)
	locked := !w.within && w.lock(0)
	if !locked && d.scripts.Running() == 0 && c.awaitLocks(w) { // a script could delay the link's other clients for seconds
		c.conn.YieldUntilWoken()
		return 0, false, true
	}
	c.lockWait = (lockWait{})
	if !locked {
		return 0, false, false
	}
	w.txn.ExpectReads()
	defer w.txn.End()
	routes := d.router.Version()
	for _, s := range w.slots {
		sum += w.txn.Version(s)
	}
	held := d.barrier.Blocks(&barrier.Probe{Reasons: d.barrier.SuspectedHolds(w.slots, 0), Access: barrier.AccessAny, Slots: w.slots})
	ok = !held && !d.store.HasOtherGroups() && d.gates.Closed()&GateLoading == 0 && w.ownsAll() && d.router.Version() == routes
	return sum + uint32(routes) + d.store.GroupsEpoch(), ok, false
}
