package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/store/slot"
)

// The cluster endpoint has two sides. The entry node passes the requests of an endpoint client to a Forwarder (entry.go), which
// sends them over a link to the owner of their slot (link.go). This file has what both sides share.

// Endpoint is what the dispatcher needs from the cluster endpoint. All fields but Copied, Advisor and ResendsScripts are required.
type Endpoint struct {
	// Open returns the Forwarder of a new endpoint client. It is called on the client's loop.
	Open func(*Entry) Forwarder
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
	// ResendsScripts reports whether all entry nodes understand LinkScriptSlot.
	ResendsScripts func() bool
}

// forwarding is the state of an endpoint client or of a link. Owned by the client's loop.
type forwarding struct {
	context  LinkContext // of the next request; zero for an endpoint client
	declines bool        // a request that cannot run here now is declined instead of refused
	declined bool        // one has been, so the rest of its batch must not run
	held     bool        // the last postponed request waited for a held slot

	// Of an endpoint client.
	entry     Entry
	forwarder Forwarder
	bytes     int64 // see Entry.SetCost

	link *link // nil for an endpoint client
}

func (c *client) isEntry() bool { return c.conn != nil && c.conn.Endpoint() }

// OverLink reports whether the running command came from an endpoint's link, whose redirections name node ids.
func (w *worker) OverLink() bool { return w.client.isLink.Load() }

func (w *worker) serveForwarding(c *client, argv [][]byte) {
	f := c.forwarding
	if f.link != nil {
		w.serveLink(c, argv)
		return
	}
	f.entry.w = w
	f.forwarder.Request(argv)
}

func (d *Dispatcher) closeForwarding(c *client) {
	if f := c.forwarding; f.link != nil {
		d.Stats.Links.Add(-1)
		close(f.link.closed)
	} else {
		f.forwarder.Closed()
	}
}

// retryable reports whether a refusal says that another node, or this node a little later, may run the request.
func retryable(err resp.Error) bool {
	switch err.Code() {
	case "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "CROSSSLOT", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS":
		return err != resp.ErrStandby
	}
	return false
}

func writeDeclined(out *resp.Writer, reason resp.Error) {
	out.RawString(string(LinkDeclined) + string(reason) + "\r\n")
}

// decline writes a retryable refusal in the form that the entry node recognizes, and reports whether it did.
func (f *forwarding) decline(out *resp.Writer, err resp.Error) bool {
	if !f.declines || !retryable(err) {
		return false
	}
	f.declined = true
	writeDeclined(out, err)
	return true
}

// serveOrDecline is serve for a request that must not wait, because requests of other clients may be behind it.
func (w *worker) serveOrDecline(c *client, argv [][]byte) {
	if w.serve(c, argv) != postponed {
		return
	}
	c.cancelWait()
	w.discard(c)
	c.forwarding.declined = true
	if f := c.forwarding; f.held && f.context.Flags&LinkReportHolds != 0 {
		writeDeclined(c.out, LinkHeld)
	} else {
		writeDeclined(c.out, LinkMustWait)
	}
}

// singleShard reports whether all slots are routed alike, and no migration copies the effects of some of them.
func (d *Dispatcher) singleShard() bool {
	if d.barrier.Throttles().FreezesAny() {
		return false
	}
	return d.endpoint.SingleShard()
}

// mayUseAnyKey reports whether c's unit may span slots. Under the unit's stripes, a true result holds until they are unlocked.
func (w *worker) mayUseAnyKey(c *client) bool { return c.sess.Endpoint() && w.d.singleShard() }

// crossesShards reports whether the collected slots of an endpoint client's unit differ although they must not.
func (w *worker) crossesShards(c *client) bool {
	if !c.sess.Endpoint() {
		return false
	}
	f := c.forwarding
	if f.link.exceedsVersioned(w.slots) {
		return true
	}
	for _, s := range w.slots {
		if s != w.slots[0] {
			return !w.d.singleShard() && (f.context.Flags&LinkSpan == 0 || !w.ownsAll())
		}
	}
	return false
}
