package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file carries running leases over to the next voter configuration. A new voter must not elect a primary while a
// lease from the old voters may be running. The old voters therefore return their remaining lease times in answer to
// FREEZE, and the coordinator of the change sends them to the new voters in INSTALL (change.go). Without this, each
// change could delay an election by T.

// quarantine assumes that every shard has a lease of an unknown holder until the given time.
func (s *voterState) quarantine(until Mono) {
	for i := range s.regs {
		r := &s.regs[i]
		r.quarantineUntil, r.leaseEpoch = max(r.quarantineUntil, until), max(r.leaseEpoch, r.Promised)
	}
}

func (r *shardRegister) exportLease(now Mono) bus.Lease {
	return bus.Lease{Shard: r.Shard, Epoch: r.leaseEpoch, Left: int64(max(0, r.leaseUntil-now)),
		Unknown: int64(max(0, r.quarantineUntil-now)), Holder: r.holder, BootID: r.holderBootID, Stat: r.leaseStat,
		Site: r.holderSite, Floor: r.floor}
}

func (s *voterState) exportLeases(now Mono) *bus.LeaseState {
	out := &bus.LeaseState{Leases: make([]bus.Lease, len(s.regs))}
	for i := range s.regs {
		out.Leases[i] = s.regs[i].exportLease(now)
	}
	return out
}

// importLease extends r to cover the lease l. It counts the remaining time from now, so a delayed message can only make
// this voter wait longer, which is safe.
func (r *shardRegister) importLease(l *bus.Lease, now Mono) {
	until := now + Mono(l.Left)
	same := l.Holder == r.holder
	switch {
	case l.Holder.IsZero():
	case same && l.BootID < r.holderBootID:
	case same && l.BootID == r.holderBootID:
		if l.Stat.Offset >= r.leaseStat.Offset {
			r.leaseStat, r.floor = l.Stat, max(r.floor, l.Floor)
		}
	case same || r.holder.IsZero() || l.Epoch > r.leaseEpoch:
		if !same { // a restart of the new holder must not end the other holder's lease
			r.quarantineUntil = max(r.quarantineUntil, r.leaseUntil)
		}
		r.holder, r.holderBootID, r.holderSite, r.leaseStat, r.floor = l.Holder, l.BootID, l.Site, l.Stat, l.Floor
		r.requestedAt, r.bumpFrom = 0, 0
	default:
		r.quarantineUntil = max(r.quarantineUntil, until)
	}
	r.leaseUntil, r.quarantineUntil = max(r.leaseUntil, until), max(r.quarantineUntil, now+Mono(l.Unknown))
	r.leaseEpoch = max(r.leaseEpoch, l.Epoch)
}

// importLeases merges another voter's lease state. If there is none, every lease may run for a whole node timeout.
func (s *voterState) importLeases(from *bus.LeaseState, now, timeout Mono) {
	if from == nil {
		s.quarantine(now + timeout)
		return
	}
	for i := range from.Leases {
		s.register(from.Leases[i].Shard).importLease(&from.Leases[i], now)
	}
}

// mergeLeases computes the latest time at which each shard's lease can end. frozen has the state of each old voter, or
// nil if it has not answered.
//
// A lease is valid only while a quorum honors it, so it has ended once it has ended on a set of voters that intersects
// every quorum. mergeLeases builds that set from the voters with the shortest remaining times. Otherwise the quarantine
// of one restarted voter would spread to all new voters.
func (s *voterState) mergeLeases(old voterConfig, frozen []*voterState, now Mono) {
	type answer struct {
		voter int
		lease bus.Lease
	}
	for k := range s.regs {
		r := &s.regs[k]
		var answers []answer
		for i, f := range frozen {
			if f != nil {
				answers = append(answers, answer{i, f.register(r.Shard).exportLease(now)})
			}
		}
		slices.SortStableFunc(answers, func(a, b answer) int {
			return cmp.Compare(max(a.lease.Left, a.lease.Unknown), max(b.lease.Left, b.lease.Unknown))
		})
		taken := make([]bool, len(frozen))
		for _, a := range answers {
			r.importLease(&a.lease, now)
			taken[a.voter] = true
			if old.blocks(func(i int) bool { return taken[i] }) {
				break
			}
		}
	}
}
