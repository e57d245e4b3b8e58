package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file decides which replicas are fit to succeed a primary that must leave, and offers them the shard.

// offer is a primary's invitation to a replica to ask for a handover.
type offer struct {
	nextAt Mono
	turn   int // rotates over the replicas when one does not take it up
}

// shardPeers lists the other nodes of this node's shard.
func (d *departure) shardPeers() []*peer {
	return slices.DeleteFunc(slices.Clone(d.members.nodes), func(p *peer) bool { return p == d.me || p.row.Shard != d.shard() })
}

// replicaPrecedesBus reports whether more replicas are attached to this primary than the bus reaches. After a restart, the replication
// link can open first.
func (d *departure) replicaPrecedesBus() bool {
	reached := 0
	for _, p := range d.shardPeers() {
		reached += b2i(d.live.responsive(p.row.ID))
	}
	return d.data.report.Attached > reached
}

// These obstacles do not prevent an offer, because the replica's request waits for their end.
const (
	notJoinedYet = "the replica is not in the in-sync set yet"
	diskStalled  = "the replica's disk is stalled"
)

// successorObstacle returns why the replica p is not fit to take over, or "". passes is true if the obstacle may end by itself.
func (d *departure) successorObstacle(p *peer, rec *bus.Rec) (why string, passes bool) {
	justConnected := p.linked && !p.marked() && (p.statAt <= p.closedAt || p.row.Life < p.boot)
	switch data := d.copies.copyOf(p); {
	case p.row.Flags&bus.RowNoFailover != 0:
		return "the replica has cluster-replica-no-failover set", false
	case !justConnected && !d.live.responsive(p.row.ID):
		return "the replica is unreachable", d.replicaPrecedesBus()
	case justConnected, !d.live.reportsCopy(p, rec.Shard):
		return "the replica has not reported its state yet", true
	case p.leaving():
		return "the replica is shutting down", false
	case data.is(bus.StatCannotPersist):
		return "the replica cannot write its data files", false
	case data.is(bus.StatLoading):
		return "the replica is loading data", true
	case data.is(bus.StatStuck):
		return "the replica is stalled", true
	case !data.is(bus.StatLinkUp) && !d.hasLastWrite(p), data.is(bus.StatStale | bus.StatDamaged):
		return "the replica has not synchronized yet", true
	case !rec.Has(d.members.incarnationOf(p)):
		return notJoinedYet, true
	case data.is(bus.StatSlowDisk):
		return diskStalled, true
	}
	return "", false
}

// fitReplicas lists the replicas that have no obstacle.
func (d *departure) fitReplicas() []*peer {
	return slices.DeleteFunc(d.shardPeers(), func(p *peer) bool {
		why, _ := d.successorObstacle(p, d.chosen.myRec())
		return why != ""
	})
}

// successors lists the replicas that could take this primary's shard, most advanced first. One with a stalled disk is listed only
// if there is no other, because it may only be busy with a large file.
func (d *departure) successors() (out []*peer) {
	rec := d.chosen.rec(d.me.row.Shard)
	if !d.office.leads(rec) || !d.lease.held {
		return nil
	}
	for _, p := range d.shardPeers() {
		if why, _ := d.successorObstacle(p, rec); why == "" || why == notJoinedYet || why == diskStalled {
			out = append(out, p)
		}
	}
	stalled := func(p *peer) bool { return d.copies.copyOf(p).is(bus.StatSlowDisk) }
	if healthy := slices.DeleteFunc(slices.Clone(out), stalled); len(healthy) > 0 {
		out = healthy
	}
	slices.SortStableFunc(out, func(a, b *peer) int { return cmp.Compare(b.stat.Offset, a.stat.Offset) })
	return out
}

// offerHandover invites a replica to take the shard. It reports whether there is one to invite.
func (d *departure) offerHandover() bool {
	all := d.successors()
	if len(all) > 0 && d.now >= d.offer.nextAt {
		d.out.send(all[d.offer.turn%len(all)].row.ID, &bus.Handover{Step: bus.HandoverOffer, Shard: d.me.row.Shard})
		d.offer = offer{nextAt: d.now + d.retryEvery(), turn: d.offer.turn + 1}
	}
	return len(all) > 0
}
