package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Lease transfer. A new voter must not vote while a lease granted by the previous configuration
// may be running. FREEZE collects the remaining lease times and INSTALL distributes them, so a
// configuration change does not delay an election.

// quarantine assumes that every shard has a lease of an unknown holder until the given time.
func (s *voterState) quarantine(until Mono) {
	for i := range s.regs {
		r := &s.regs[i]
		r.quarantineUntil, r.leaseEpoch = max(r.quarantineUntil, until), max(r.leaseEpoch, r.Promised)
		r.renewedAt = max(r.renewedAt, s.startedAt)
	}
}

func (r *shardRegister) exportLease(now Mono) bus.Lease {
	return bus.Lease{Shard: r.Shard, Epoch: r.leaseEpoch, Left: int64(max(0, r.leaseUntil-now)),
		Unknown: int64(max(0, r.quarantineUntil-now)), Holder: r.holder, Life: r.holderLife, Stat: r.leaseStat,
		Site: r.holderSite, Floor: r.floor, Age: int64(now - r.renewedAt)}
}

func (s *voterState) exportLeases(now Mono) *bus.LeaseState {
	out := &bus.LeaseState{Leases: make([]bus.Lease, len(s.regs))}
	for i := range s.regs {
		out.Leases[i] = s.regs[i].exportLease(now)
	}
	return out
}

// importLease extends r to cover l. Counting from receipt only lengthens a lease.
func (r *shardRegister) importLease(l *bus.Lease, now Mono) {
	until := now + Mono(l.Left)
	same := l.Holder == r.holder
	switch {
	case l.Holder.IsZero():
	case same && l.Life < r.holderLife:
	case same && l.Life == r.holderLife:
		if l.Stat.Offset >= r.leaseStat.Offset {
			r.leaseStat, r.floor = l.Stat, max(r.floor, l.Floor)
		}
	case same || r.holder.IsZero() || l.Epoch > r.leaseEpoch:
		if !same { // a restart of the new holder must not end the other holder's lease
			r.quarantineUntil = max(r.quarantineUntil, r.leaseUntil)
		}
		r.holder, r.holderLife, r.holderSite, r.leaseStat, r.floor = l.Holder, l.Life, l.Site, l.Stat, l.Floor
		r.requestedAt, r.bumpFrom = 0, 0
	default:
		r.quarantineUntil = max(r.quarantineUntil, until)
	}
	r.leaseUntil, r.quarantineUntil = max(r.leaseUntil, until), max(r.quarantineUntil, now+Mono(l.Unknown))
	r.leaseEpoch, r.renewedAt = max(r.leaseEpoch, l.Epoch), max(r.renewedAt, now-Mono(l.Age))
}

// importLeases merges another voter's lease state. A protocol 1 node sends none, so every lease
// may run for a whole node timeout.
func (s *voterState) importLeases(from *bus.LeaseState, now, timeout Mono) {
	if from == nil {
		s.quarantine(now + timeout)
		return
	}
	for i := range from.Leases {
		s.register(from.Leases[i].Shard).importLease(&from.Leases[i], now)
	}
}

// mergeLeases bounds each shard's lease from the states of the frozen voters (nil: no answer).
// A lease is valid only while a quorum honours it, so any set of voters that intersects every
// quorum gives a bound. Taking those with the shortest leases keeps one restarted voter's
// quarantine from spreading to the whole next configuration.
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
			if taken[a.voter] = true; old.blocks(func(i int) bool { return taken[i] }) {
				break
			}
		}
	}
}
