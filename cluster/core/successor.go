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

// fitness says whether a replica can succeed a primary that must leave, and otherwise why not.
type fitness struct {
	grade grade
	why   string
}

// grade orders replicas from the best successor to the worst.
type grade uint8

const (
	fit        grade = iota
	joining          // the replica's request for a handover waits until it is in the in-sync set
	slowDisk         // the request waits for the replica's save; the disk may only be busy with a large file
	catchingUp       // the obstacle may end by itself
	ruledOut
)

// mayAsk reports whether the replica should ask for a handover that it is offered.
func (f fitness) mayAsk() bool { return f.grade <= slowDisk }

const notJoinedYet = "the replica is not in the in-sync set yet"

// fitnessOf is the only definition of a fit replica. p may be this node.
func (d *departure) fitnessOf(p *peer) fitness {
	justConnected := p.linked && !p.marked() && (p.statAt <= p.closedAt || p.row.Life < p.boot)
	reachable := justConnected || d.live.responsive(p.row.ID)
	switch data := d.copies.copyOf(p); {
	case p.row.Flags&bus.RowNoFailover != 0:
		return fitness{ruledOut, "the replica has cluster-replica-no-failover set"}
	case !reachable && d.replicaPrecedesBus():
		return fitness{catchingUp, "the replica is unreachable"}
	case !reachable:
		return fitness{ruledOut, "the replica is unreachable"}
	case justConnected, !d.live.reportsCopy(p, d.shard()):
		return fitness{catchingUp, "the replica has not reported its state yet"}
	case p.leaving():
		return fitness{ruledOut, "the replica is shutting down"}
	case data.is(bus.StatCannotPersist):
		return fitness{ruledOut, "the replica cannot write its data files"}
	case data.is(bus.StatLoading):
		return fitness{catchingUp, "the replica is loading data"}
	case data.is(bus.StatStuck):
		return fitness{catchingUp, "the replica is stalled"}
	case !data.is(bus.StatLinkUp) && !d.hasLastWrite(p), data.is(bus.StatStale | bus.StatDamaged):
		return fitness{catchingUp, "the replica has not synchronized yet"}
	case data.is(bus.StatSlowDisk):
		return fitness{slowDisk, "the replica's disk is stalled"}
	case !d.chosen.myRec().Has(d.members.incarnationOf(p)):
		return fitness{joining, notJoinedYet}
	}
	return fitness{grade: fit}
}

func (d *departure) fitReplicas() []*peer {
	return slices.DeleteFunc(d.shardPeers(), func(p *peer) bool { return d.fitnessOf(p).grade != fit })
}

// successors lists the replicas that may be offered this primary's shard, most advanced first. One with a stalled disk is listed only
// if there is no other.
func (d *departure) successors() []*peer {
	if !d.office.leads(d.chosen.myRec()) || !d.lease.held {
		return nil
	}
	all := slices.DeleteFunc(d.shardPeers(), func(p *peer) bool { return !d.fitnessOf(p).mayAsk() })
	if healthy := slices.DeleteFunc(slices.Clone(all), func(p *peer) bool { return d.fitnessOf(p).grade == slowDisk }); len(healthy) > 0 {
		all = healthy
	}
	slices.SortStableFunc(all, func(a, b *peer) int { return cmp.Compare(b.stat.Offset, a.stat.Offset) })
	return all
}

// offerHandover invites a replica to take the shard, if an offer is due.
func (d *departure) offerHandover() {
	if d.now < d.offer.nextAt {
		return
	}
	if all := d.successors(); len(all) > 0 {
		d.out.send(all[d.offer.turn%len(all)].row.ID, &bus.Handover{Step: bus.HandoverOffer, Shard: d.shard()})
		d.offer = offer{nextAt: d.now + d.retryEvery(), turn: d.offer.turn + 1}
	}
}
