package core

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// publish makes a View of everything.
func (m *Machine) publish() {
	m.owners.stale = m.owners.stale || m.viewSoon != 0 // see rowsChanged
	m.viewDirty, m.viewStale, m.viewSoon = false, false, 0
	m.viewAt = m.now
	m.owners.refresh()
	v := &topology.View{Self: m.self, Cluster: m.cluster, State: m.state, Reason: m.reason,
		FullCoverage: m.cfg.FullCoverage, ReadsWhenDown: m.cfg.ReadsDown, Shard: m.me.row.Shard,
		CurrentEpoch: m.epoch, VoterVer: m.voterVer, Voters: m.voters, SlotVer: m.slots.ver,
		Rec: *m.rec(m.me.row.Shard), Sent: m.sent, Received: m.received}
	v.Refusals = append(v.Refusals, m.refusals...)
	v.Protocol, v.MissingVoters, v.VotersSettled = m.protocol(), m.live.missingVoters(), m.plan.votersSettled()
	v.HasQuorum = m.owners.electorate().quorumOf(m.live.available)
	for i := range m.voters {
		v.VoterWeights = append(v.VoterWeights, m.weight(i))
	}
	v.OpenSlots, v.PrimaryOpen = m.marks.forView()
	for _, o := range v.OpenSlots {
		v.Opened.Add(o.Slot)
	}
	v.Giving = m.redirects.shown
	v.Nodes = make([]topology.Node, 0, len(m.members.nodes)+len(m.meets))
	v.FeatureLevel, v.Strict = m.me.row.FeatureLevel(), m.cfg.Strict
	for i, p := range m.members.nodes {
		v.Nodes = append(v.Nodes, m.viewNode(p, m.owners.owned[i]))
		v.FeatureLevel = min(v.FeatureLevel, p.row.FeatureLevel())
		v.Endpoints += b2i(v.Nodes[i].Endpoint)
	}
	for i := range m.meets {
		x := &m.meets[i]
		v.Nodes = append(v.Nodes, topology.Node{ID: x.showAs, IP: x.ip, Port: x.port, CPort: x.cport, Handshake: true})
	}
	owner := m.owners.table
	if len(m.meets) > 0 {
		owner = reorder(v, owner)
	}
	v.Owner = owner
	v.Me, _ = v.Find(m.self)
	v.Role, v.Primary = v.Nodes[v.Me].Role, v.Me
	if v.Role == topology.RoleReplica {
		v.Primary = -1
		if i, ok := v.Find(v.Nodes[v.Me].Primary); ok {
			v.Primary = i
		}
	}
	v.MyEpoch, v.IntactSince = v.Nodes[v.Me].Epoch, m.candidate.intactSince()
	for i := range v.Nodes {
		n := &v.Nodes[i]
		c := n.SlotCount
		if c == 0 {
			continue
		}
		v.Size++
		v.Assigned += c
		switch n.Health {
		case topology.Failed:
			v.SlotsFail += c
		case topology.Suspect:
			v.SlotsPFail += c
		default:
			v.SlotsOK += c
		}
	}
	v.Serving, v.NotServing = m.serving()
	v.LeaseExpired = !v.Serving && m.lease.expires != 0 && m.lease.leaseRefusal() == leaseExpired
	v.Incarnation, v.Complete = m.inc, m.knowsTopology() && !m.dormant()
	v.Leading = !m.isReplica() && !m.probation.active && (!m.formed() || m.office.leads(&v.Rec) && !m.data.resumed || v.Rec.IsZero() && v.Nodes[v.Me].SlotCount == 0)
	if v.Leading && m.office.leads(&v.Rec) {
		v.Marker = bus.ShardMarker{Shard: v.Shard, Marker: m.office.marker()}
	}
	v.Wait = m.candidate.notice.shown
	m.view, m.effects.View = v, v
}

// notElected: the record names this node, in another life of its data or in an epoch that is over for it.
const notElected = "this node must win an election before it serves as primary again"

// serving: whether this node may execute writes for its shard, lease aside.
func (m *Machine) serving() (bool, string) {
	switch rec := m.rec(m.me.row.Shard); {
	case m.dormant():
		return false, m.dormantReason()
	case m.isReplica():
		return false, "replica"
	case !m.formed():
		return true, ""
	case rec.IsZero() && m.now < m.lease.provisionalUntil:
		return true, "" // the voter set has just formed
	case rec.IsZero():
		return false, "the shard has not elected a primary yet"
	case !m.office.leads(rec):
		return false, notElected
	case m.slots.ver < m.prop.required:
		return false, "the slot map is out of date"
	case m.lease.released, m.departure.pause.released:
		return false, handingOver
	case !m.lease.held:
		return false, leaseExpired
	}
	return true, ""
}

func (m *Machine) viewNode(p *peer, own owned) topology.Node {
	r := &p.row
	n := topology.Node{ID: r.ID, Shard: r.Shard, IP: r.IP, Host: r.Host, Name: r.Name, Zone: r.Zone, Port: r.Port, TLSPort: r.TLSPort, CPort: r.CPort,
		Myself: p == m.me, NoFail: r.Flags&bus.RowNoFailover != 0, Witness: r.Flags&bus.RowWitness != 0,
		Voter: slices.Contains(m.voters, r.ID), Linked: p.linked || p == m.me || !p.pinging && !p.marked(),
		PingMs: p.pingMs, PongMs: p.pongMs, HeardMs: int64(p.pongAt / Millisecond), Epoch: r.Epoch, Offset: p.stat.Offset,
		Loading: p.stat.Flags&bus.StatLoading != 0, Suspects: len(p.reports), Ranges: own.ranges, SlotCount: own.count}
	if r.Client != nil {
		n.Client = *r.Client
	}
	n.InSync, n.FeatureLevel, n.Endpoint = m.holdsCurrentCopy(p), r.FeatureLevel(), r.Flags&bus.RowEndpoint != 0
	n.Leaving, n.Outdated, n.Strict = p.leaving(), p.outdated, r.Flags&bus.RowStrict != 0
	n.DiskStalled = p.stat.Flags&bus.StatSlowDisk != 0 && (p == m.me || m.now-p.statAt < m.t())
	if n.IP == "" {
		n.IP = p.seenIP
	}
	if r.Ver == 0 {
		n.NoAddr = true
	}
	switch {
	case p.failed(), !n.Linked && (p.leaving() || m.replaced(p)):
		n.Health = topology.Failed
	case p.marked():
		n.Health = topology.Suspect
	}
	if m.replicaNode(p) {
		if r.Primary.IsZero() && n.Health != topology.Online {
			return n // replaced while down: shown as a primary without slots until it returns, as in Redis
		}
		n.Role, n.Primary = topology.RoleReplica, r.Primary
		if rec := m.rec(r.Shard); m.formed() && !rec.IsZero() {
			n.Primary, n.Epoch = rec.Primary.ID, rec.Epoch
		} else if q := m.members.find(r.Primary); q != nil {
			n.Epoch = q.row.Epoch
		}
	} else if rec := m.rec(r.Shard); m.formed() && !rec.IsZero() {
		n.Epoch = rec.Epoch
	}
	return n
}

// replaced reports whether p still calls itself a primary, although another node leads its shard.
func (m *Machine) replaced(p *peer) bool { return p.row.Primary.IsZero() && m.replicaNode(p) }

// holdsCurrentCopy reports whether p can lead its shard without a cold start. In a partial mesh the
// record may name a newer incarnation than this node has heard from.
func (m *Machine) holdsCurrentCopy(p *peer) bool {
	rec := m.rec(p.row.Shard)
	if rec.IsZero() {
		return !m.replicaNode(p)
	}
	member, listed := rec.HasID(p.row.ID)
	if !m.copies.intact(rec, bus.Copy{Member: member, Stat: m.copies.copyOf(p).stat}) && (p.pinging || p == m.me) {
		return false
	}
	return listed && member.Inc >= m.members.incarnationOf(p).Inc && (member == rec.Primary || !m.copies.copyOf(p).is(bus.StatLoading|bus.StatStale|bus.StatDamaged))
}

// reorder sorts handshake entries into the node list and moves the owners' indexes along.
func reorder(v *topology.View, owner *topology.SlotTable) *topology.SlotTable {
	old := make([]bus.NodeID, len(v.Nodes))
	for i := range v.Nodes {
		old[i] = v.Nodes[i].ID
	}
	sort.SliceStable(v.Nodes, func(i, j int) bool { return v.Nodes[i].ID.Less(v.Nodes[j].ID) })
	at := make([]uint16, len(old))
	for i, id := range old {
		k, _ := v.Find(id)
		at[i] = uint16(k)
	}
	out := new(topology.SlotTable)
	for s, o := range owner {
		out[s] = topology.NoOwner
		if o != topology.NoOwner {
			out[s] = at[o]
		}
	}
	return out
}

// deriveRole tells the data side what to be, whenever that changes.
func (m *Machine) deriveRole() {
	if !m.roleDirt {
		return
	}
	m.roleDirt = false
	m.marks.roleChanged()
	r := RoleChange{Role: topology.RolePrimary, Shard: m.me.row.Shard}
	rec := m.rec(r.Shard)
	if m.formed() {
		r.Epoch = rec.Epoch
	} else {
		r.Epoch = m.me.row.Epoch
	}
	if m.isReplica() {
		r.Role, r.Primary = topology.RoleReplica, m.myPrimary()
		p := m.members.find(r.Primary)
		switch {
		case p == nil:
		case m.probation.active:
			r.Primary = bus.NodeID{} // the primary would take this process's acknowledgements for the node's
		case m.data.restoring():
			r.Primary = bus.NodeID{} // a sync would overwrite the restored data
		case m.formed() && p.statInc > rec.Primary.Inc && !rec.IsZero():
			r.Primary = bus.NodeID{} // it restarted without its data: whoever has data must keep it (H5)
		default:
			r.IP, r.Port, r.TLSPort, r.PrimaryInc = p.row.IP, p.row.Port, p.row.TLSPort, p.statInc
			if r.IP == "" {
				r.IP = p.seenIP
			}
			if m.formed() && !rec.IsZero() {
				r.PrimaryInc = rec.Primary.Inc
			}
		}
	} else if m.formed() && rec.Primary.ID == m.self && rec.Primary.Inc != m.inc {
		r.Role = topology.RoleReplica // in the record, but not in this life: wait for the voters
	}
	// The epoch alone is no change of role: BUMPEPOCH must not restart replication.
	same := m.lastRole
	same.Epoch = r.Epoch
	if m.roleKnown && same == r {
		return
	}
	r.Promoted = m.roleKnown && m.lastRole.Role == topology.RoleReplica && r.Role == topology.RolePrimary
	m.roleKnown = true
	m.lastRole = r
	m.lastRole.Promoted = false
	m.emit(roleEvent(r))
	out := r
	if r.Promoted {
		out.Unchanged = m.candidate.election.unchanged
	}
	m.effects.Role = &out
}
