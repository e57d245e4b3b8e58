package core

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
)

// membership is the table of known nodes: their rows, and which are banned. It sends nothing and saves nothing.
type membership struct {
	*env
	chosen *chosenState // read only

	nodes []*peer // sorted by ID; includes this node
	byID  map[bus.NodeID]*peer
	bans  []ban // sorted by ID

	// hash is the XOR of the hashes of all rows and shard records; buckets splits it by the first byte of the ID.
	// Nodes compare them to find out what to exchange.
	hash    uint64
	buckets [bus.HashBuckets]uint64
	changes uint64 // counts the changes of hash
}

// peer is a known node and what this node has observed of it.
type peer struct {
	row     bus.Row
	hash    uint64 // of row, as included in membership.hash
	addedAt Mono
	// liftedBanEnd is when the ban would have ended that the node's admission has lifted; 0 if there was none.
	liftedBanEnd Mono

	outdated bool // its running process has a release that this one cannot work with

	// The connection.
	seenIP string // its remote address
	sentAt Mono   // last message that expects an answer
	pingMs int64
	pongMs int64
	pongAt Mono // the moment of pongMs

	observed

	// What its last messages said.
	stat            bus.Stat
	statAt          Mono
	statInc         uint64
	unleasedAt      Mono   // since when it reports bus.StatUnleased; 0 if it does not
	leasedAt        Mono   // of a primary: when it last was in service
	replicatingAt   Mono   // when it last led or had a working replication link
	unfinishedLoads int    // its processes since the last one that was not loading
	table           uint64 // its table hash
	ver             uint64 // its version of the voter configuration
	slotVer         uint64 // the version of the slot map that it has published

	// The processes that have run under the peer's node ID. Each has a boot ID, and the highest is current; see
	// life.go.
	boot        uint64 // the newest boot ID heard
	site        uint64 // Header.Site of that process
	saves       uint64 // the highest Header.Saves of that process
	bornAt      Mono   // when that process was first heard
	twin        bool   // an older process was heard since, or the newest started from an outdated state file
	twinUpTo    uint64 // the highest incarnation known at that time
	twinAt      Mono   // when the peer was last notified of that; 0 if never
	askedBootID uint64 // the newest boot ID that an older process has asked about
	deafTo      uint64 // boot IDs up to this one are ignored until deafEnd, as promised in Older.Gone
	deafEnd     Mono
	olderSentAt Mono // when Older was last sent

	// Anti-entropy.
	askedAt    Mono // last request for its table or voter configuration
	notifiedAt Mono // last request for its slot map, or notice of the cluster ID
	mismatch   int  // consecutive messages with a different table hash

	good int // scratch space of tickOrphans: its reachable replicas
}

// leaving reports whether p has announced its shutdown.
func (p *peer) leaving() bool { return p.row.Flags&bus.RowLeaving != 0 }

// exit returns what p's newest known process announced at its end, or nil.
func (p *peer) exit() *bus.Exit {
	if p.row.Life < p.boot {
		return nil
	}
	return p.row.Exit
}

// noteStat records what p has said about its data at time now.
func (p *peer) noteStat(stat bus.Stat, now Mono) {
	p.stat, p.statAt = stat, now
	if stat.Flags&bus.StatUnleased == 0 {
		p.unleasedAt = 0
	} else if p.unleasedAt == 0 {
		p.unleasedAt = now
	}
	if stat.Flags&(bus.StatUnleased|bus.StatStuck|bus.StatDetached) == 0 {
		p.leasedAt = now
	}
	if stat.Flags&bus.StatLinkUp != 0 && stat.Flags&(bus.StatStale|bus.StatStuck) == 0 || p.row.Primary.IsZero() {
		p.replicatingAt = now
	}
	if stat.Flags&bus.StatLoading == 0 {
		p.unfinishedLoads = 0
	}
}

// unserving reports whether p says that its data path is stalled.
func (p *peer) unserving() bool { return p.stat.Flags&bus.StatStuck != 0 }

// maxNodes bounds the table.
const maxNodes = 16384

// keepOnlySelf empties the table, except for this node.
func (t *membership) keepOnlySelf() {
	t.nodes, t.byID = []*peer{t.me}, map[bus.NodeID]*peer{t.me.row.ID: t.me}
	t.bans, t.hash, t.buckets = nil, 0, [bus.HashBuckets]uint64{}
}

// find returns nil for an unknown node.
func (t *membership) find(id bus.NodeID) *peer { return t.byID[id] }

// index returns the position of id in nodes, or where it would be inserted.
func (t *membership) index(id bus.NodeID) (int, bool) {
	i := sort.Search(len(t.nodes), func(i int) bool { return !t.nodes[i].row.ID.Less(id) })
	return i, i < len(t.nodes) && t.nodes[i].row.ID == id
}

// add creates an entry with an empty row. REQUIRES: id is unknown.
func (t *membership) add(id bus.NodeID) *peer {
	i, _ := t.index(id)
	p := &peer{addedAt: t.now, row: bus.Row{ID: id}}
	t.nodes, t.byID[id] = slices.Insert(t.nodes, i, p), p
	return p
}

// remove deletes p.
func (t *membership) remove(p *peer) {
	id := p.row.ID
	i, _ := t.index(id)
	t.toggleHash(id, p.hash)
	t.nodes = append(t.nodes[:i], t.nodes[i+1:]...)
	delete(t.byID, id)
}

// toggleHash adds the hash of a row or record to the table hash, or removes it if it was added before.
func (t *membership) toggleHash(id bus.NodeID, h uint64) {
	t.changes++
	t.buckets[id[0]%bus.HashBuckets] ^= h
	t.hash ^= h
}

// rehash updates the table hash after p's row has changed.
func (t *membership) rehash(p *peer) {
	t.toggleHash(p.row.ID, p.hash)
	p.hash = rowHash(&p.row)
	t.toggleHash(p.row.ID, p.hash)
}

// incarnationOf returns p as a member of an in-sync set.
func (t *membership) incarnationOf(p *peer) bus.Member {
	if p == t.me {
		return t.member()
	}
	return bus.NewMember(p.row.ID, p.statInc)
}

// primaryOf returns the primary of a shard: the node that its record names or, without a record, the node whose
// row says so. It returns nil if that node is unknown or has left the shard.
func (t *membership) primaryOf(shard bus.ShardID) *peer {
	if r := t.chosen.rec(shard); !r.IsZero() {
		p := t.find(r.Primary.ID)
		if p != nil && p.row.Shard != shard && (p == t.me || p.row.Inc > r.Primary.Inc) {
			return nil // the record names an earlier incarnation
		}
		return p
	}
	for _, p := range t.nodes {
		if p.row.Shard == shard && p.row.Primary.IsZero() {
			return p
		}
	}
	return nil
}

// hasEndpoint reports whether any member can coordinate cross-shard transactions.
func (t *membership) hasEndpoint() bool {
	return slices.ContainsFunc(t.nodes, func(p *peer) bool { return p.row.Flags&bus.RowEndpoint != 0 })
}

// fullMesh reports whether each node pings all others.
func (t *membership) fullMesh() bool { return len(t.nodes) <= t.cfg.MeshLimit }

// largeMesh reports whether the cluster is a full mesh of enough nodes for traffic to matter.
func (t *membership) largeMesh() bool { return t.fullMesh() && len(t.nodes) > t.cfg.MeshLimit/4 }

// resendEvery is how often a request to the voters is repeated. In a large mesh, fast repeats from
// every shard would keep overloaded voters from catching up.
func (t *membership) resendEvery() Mono {
	if t.largeMesh() {
		return 3 * t.retryEvery()
	}
	return t.retryEvery()
}
