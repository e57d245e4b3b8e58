// Package route decides from a view and a lease whether a node executes a command, redirects it or refuses it. The package is pure;
// the agent and the simulator both route with it.
package route

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// Options are the inputs of routing that are not part of the view. Any goroutine may call the functions.
type Options struct {
	// Host returns the name of a node in redirections.
	Host func(*topology.Node) string
	// ChannelsDown reports whether shard channels are served while the cluster is down. It may be nil.
	ChannelsDown func() bool
	// Leads reports whether the commit path has taken up the role of a primary. Only strict mode calls it.
	Leads func() bool
	// ReplicaReads reports whether a replica may answer reads after READONLY. Only strict mode calls it.
	ReplicaReads func() bool
	// Asking is called before a request is admitted to an importing slot. It may be nil.
	Asking func(slot.Slot)
}

// Table is the part of a view that routing needs. It is immutable.
type Table struct {
	opt       Options
	view      *topology.View
	owner     *topology.SlotTable
	me        uint16
	primary   uint16 // my primary's index when I am a replica, else NoOwner
	up        bool   // cluster state ok
	single    bool   // see SingleShard
	serving   bool
	expired   bool // topology.View.LeaseExpired
	readsDown bool
	strict    bool
	opened    slot.Set
	mine      slot.Set // the slots whose owner is me; unlike owner, it is small enough to stay in the cache
	giving    *topology.Giving
	leaving   slot.Set            // of mine, held before they are given away; opened has them too
	noImport  slot.Set            // counted as empty for a pending command, so ASKING does not open them
	asks      []ask               // of opened slots, by slot
	addrs     [][audiences]string // of the nodes, by audience
}

// ask is a slot in classic migration.
type ask struct {
	slot      slot.Slot
	importing bool
	errs      [audiences]resp.Error // migrating: the redirection, by audience
}

// New builds the table of v. Commands on withheld slots get TRYAGAIN, because a pending command needs those slots to stay empty.
func New(v *topology.View, opt Options, withheld ...*slot.Set) *Table {
	r := &Table{opt: opt, view: v, owner: v.Owner, me: uint16(v.Me), primary: topology.NoOwner,
		up: v.State == topology.StateOK, serving: v.Serving, expired: v.LeaseExpired, readsDown: v.ReadsWhenDown, strict: v.Strict,
		opened: v.Opened, giving: v.Giving}
	if r.owner == nil {
		r.owner = noOwners()
	}
	if v.Role == topology.RoleReplica && v.Primary >= 0 {
		r.primary = uint16(v.Primary)
	}
	r.addrs = make([][audiences]string, len(v.Nodes))
	for i := range v.Nodes {
		r.addrs[i][viaLink] = " " + v.Nodes[i].ID.String()
	}
	for to := range viaLink {
		nodes := v.ForClient(to&viaIPv6 != 0).Nodes
		for i := range nodes {
			r.addrs[i][to] = " " + opt.Host(&nodes[i]) + ":" + strconv.Itoa(int(nodes[i].ClientPort(to&viaTLS != 0)))
		}
	}
	for _, o := range slices.Concat(v.OpenSlots, v.PrimaryOpen) { // one of them is empty
		a := ask{slot: o.Slot, importing: o.Importing}
		if i, ok := v.Find(o.Peer); ok {
			for to, addr := range r.addrs[i] {
				a.errs[to] = resp.Error("ASK " + strconv.Itoa(int(o.Slot)) + addr)
			}
		}
		r.asks = append(r.asks, a)
	}
	r.single = len(r.asks) == 0 && v.Giving == nil && r.owner[0] != topology.NoOwner && v.Nodes[r.owner[0]].SlotCount == slot.Count
	if v.Giving != nil {
		r.withhold(&v.Giving.Hold)
	}
	for _, s := range withheld {
		r.withhold(s)
		r.noImport.Union(s)
	}
	for n, owner := range r.owner {
		if owner == r.me {
			r.mine.Add(slot.Slot(n))
		}
	}
	return r
}

// withhold refuses commands on this node's slots in s.
func (r *Table) withhold(s *slot.Set) {
	for n, ok := s.Next(0); ok; n, ok = s.Next(int(n) + 1) {
		if r.owner[n] == r.me {
			r.leaving.Add(n)
			r.opened.Add(n)
		}
	}
}

// audience is how a client connected, which selects the addresses in its redirections.
type audience uint8

const (
	viaTLS audience = 1 << iota
	viaIPv6
	viaLink                 // an endpoint's link; never combined with the others
	audiences = viaLink + 1 // the number of combinations
)

func audienceOf(q *command.RouteQuery) (to audience) {
	if q.NodeIDs {
		return viaLink
	}
	if q.TLS {
		to |= viaTLS
	}
	if q.IPv6 {
		to |= viaIPv6
	}
	return to
}

func noOwners() *topology.SlotTable {
	t := new(topology.SlotTable)
	for i := range t {
		t[i] = topology.NoOwner
	}
	return t
}

// Matches reports whether a table of v would route alike, and all nodes have kept their roles.
func (r *Table) Matches(v *topology.View) bool {
	o := r.view
	if o.Me != v.Me || o.State != v.State || o.Serving != v.Serving || o.LeaseExpired != v.LeaseExpired || o.ReadsWhenDown != v.ReadsWhenDown ||
		o.Role != v.Role || o.Primary != v.Primary || o.Opened != v.Opened || o.Giving != v.Giving || !slices.Equal(o.OpenSlots, v.OpenSlots) ||
		!slices.Equal(o.PrimaryOpen, v.PrimaryOpen) || len(o.Nodes) != len(v.Nodes) || o.Strict != v.Strict {
		return false
	}
	if o.Owner != v.Owner && (o.Owner == nil || v.Owner == nil || *o.Owner != *v.Owner) {
		return false
	}
	for i := range v.Nodes {
		a, b := &o.Nodes[i], &v.Nodes[i]
		if a.ID != b.ID || a.IP != b.IP || a.Host != b.Host || a.Port != b.Port || a.TLSPort != b.TLSPort || a.Client != b.Client || a.Role != b.Role {
			return false
		}
	}
	return true
}

// View returns the view that the table was built from.
func (r *Table) View() *topology.View { return r.view }

// SingleShard reports whether one shard owns all slots, and this node knows of none that is being moved.
func (r *Table) SingleShard() bool { return r.single }

// Withholds reports whether s is one of the withheld slots of New.
func (r *Table) Withholds(s slot.Slot) bool { return r.noImport.Has(s) }

// Route decides where a command on one slot runs, with the checks in Redis's order (S36-S40). lease is the deadline of this
// node's lease, on the clock of q.Mono. A local verdict does not allocate.
func (r *Table) Route(q *command.RouteQuery, lease core.Mono) command.Verdict {
	owner := r.me
	if !r.mine.Has(q.Slot & (slot.Count - 1)) {
		owner = r.owner[q.Slot&(slot.Count-1)]
	}
	if owner == topology.NoOwner {
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrClusterDownUnbound}
	}
	if q.Channels {
		return r.routeChannels(owner, q, lease)
	}
	if !r.up {
		if err := r.whenDown(q.Write); err != "" {
			return command.Verdict{Kind: command.Refuse, Err: err}
		}
	}
	if r.opened.Has(q.Slot & (slot.Count - 1)) {
		if v, decided := r.Open(owner == r.me, q); decided {
			return r.leased(q, lease, v)
		}
	}
	if owner == r.me {
		return r.leased(q, lease, command.Verdict{})
	}
	if q.ReadOnly && !q.Write && owner == r.primary && (!r.strict || r.opt.ReplicaReads()) {
		if len(r.asks) > 0 { // a key that is missing from a migrating slot may be on the target
			v, _ := r.Open(true, q)
			return v
		}
		return command.Verdict{}
	}
	return command.Verdict{Kind: command.Refuse, Err: r.elsewhere(q.Slot, owner, audienceOf(q))}
}

// routeChannels routes a call on shard channels. They hold no data: every node of the owner's
// shard serves them, without a lease, and a slot that is migrating or being given has them where it was.
func (r *Table) routeChannels(owner uint16, q *command.RouteQuery, lease core.Mono) command.Verdict {
	switch {
	case !r.up && (r.opt.ChannelsDown == nil || !r.opt.ChannelsDown()):
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrClusterDown}
	case owner == r.me && q.Write:
		return r.leased(q, lease, command.Verdict{}) // a transaction that also writes
	case owner == r.me, owner == r.primary && !q.Write, r.giving.Has(q.Slot) && !q.Write:
		return command.Verdict{}
	}
	return command.Verdict{Kind: command.Refuse, Err: r.elsewhere(q.Slot, owner, audienceOf(q))}
}

// whenDown is the refusal of a cluster that does not work: everything, or with
// cluster-allow-reads-when-down only writes.
func (r *Table) whenDown(write bool) resp.Error {
	switch {
	case !r.readsDown:
		return resp.ErrClusterDown
	case write:
		return resp.ErrClusterDownReadOnly
	}
	return ""
}

// Open routes a slot that is in key-by-key migration (S38) or withheld. It reports false if neither affects q.
func (r *Table) Open(mine bool, q *command.RouteQuery) (command.Verdict, bool) {
	i, ok := slices.BinarySearchFunc(r.asks, q.Slot, func(a ask, s slot.Slot) int { return int(a.slot) - int(s) })
	switch {
	case ok && mine && !r.asks[i].importing && r.asks[i].errs[0] != "":
		return command.Verdict{Kind: command.Migrating, Err: r.asks[i].errs[audienceOf(q)]}, true
	case ok && !mine && r.asks[i].importing && q.Asking:
		if r.noImport.Has(q.Slot) {
			return command.Verdict{Kind: command.Refuse, Err: resp.ErrTryAgain}, true
		}
		if r.opt.Asking != nil {
			r.opt.Asking(q.Slot)
		}
		return command.Verdict{Kind: command.Importing, Err: resp.ErrTryAgain}, true
	case mine && r.leaving.Has(q.Slot):
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrTryAgain}, true
	}
	return command.Verdict{}, false
}

// leased returns v if the lease is valid at q.Mono. A process that resumes after a pause fails this check before it executes
// its queued commands.
func (r *Table) leased(q *command.RouteQuery, lease core.Mono, v command.Verdict) command.Verdict {
	if r.serving && core.Mono(q.Mono) < lease {
		if r.strict && !r.opt.Leads() {
			return command.Verdict{Kind: command.Refuse, Err: resp.ErrClusterDown} // a moment after the election
		}
		return v
	}
	if r.strict {
		lacksOnlyTheLease := (r.serving || r.expired) && r.opt.Leads()
		if r.readsDown && !q.Write && lacksOnlyTheLease {
			return v
		}
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrLeaseExpired}
	}
	if err := r.whenDown(q.Write); err != "" {
		return command.Verdict{Kind: command.Refuse, Err: err}
	}
	return v
}

// elsewhere is where a call on another shard's slot is sent.
func (r *Table) elsewhere(s slot.Slot, owner uint16, to audience) resp.Error {
	switch {
	case r.giving == nil:
	case r.giving.Ask.Has(s):
		return resp.Error("ASK " + strconv.Itoa(int(s)) + r.addrs[owner][to])
	case r.giving.Hold.Has(s):
		return resp.ErrTryAgain
	}
	return r.moved(s, owner, to)
}

func (r *Table) moved(s slot.Slot, owner uint16, to audience) resp.Error {
	return resp.Error("MOVED " + strconv.Itoa(int(s)) + r.addrs[owner][to])
}

// LocalRuns returns the ranges of this shard's slots that are not in classic migration, in ascending order.
func (r *Table) LocalRuns() []slot.Range {
	var local slot.Set
	for at := 0; at < slot.Count; {
		end := r.owner.EndOfRun(at)
		if owner := r.owner[at]; owner != topology.NoOwner && (owner == r.me || owner == r.primary) {
			local.AddRange(slot.Range{First: slot.Slot(at), Last: slot.Slot(end)})
		}
		at = end + 1
	}
	for i := range r.asks {
		local.Remove(r.asks[i].slot)
	}
	return local.Ranges()
}
