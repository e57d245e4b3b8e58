package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Lease transfer. A new voter must not vote while a lease granted by the previous configuration
// may be running. FREEZE collects the remaining lease times and INSTALL distributes them, so a
// configuration change does not delay an election.

// findReg returns the register of a shard, or nil.
func (v *voter) findReg(shard bus.ShardID) *reg {
	i, ok := slices.BinarySearchFunc(v.regs, shard, func(r reg, id bus.ShardID) int { return r.Shard.Compare(id) })
	if !ok {
		return nil
	}
	return &v.regs[i]
}

// quarantine assumes that every shard has a lease of an unknown holder until the given time.
func (v *voter) quarantine(until Mono) {
	for i := range v.regs {
		r := &v.regs[i]
		r.unknownUntil, r.leaseEpoch = max(r.unknownUntil, until), max(r.leaseEpoch, r.Promised)
		r.renewedAt = max(r.renewedAt, v.bootAt)
	}
}

func (r *reg) exportLease(now Mono) bus.Lease {
	return bus.Lease{Shard: r.Shard, Epoch: r.leaseEpoch, Left: int64(max(0, r.leaseUntil-now)),
		Unknown: int64(max(0, r.unknownUntil-now)), Holder: r.holder, Life: r.life, Stat: r.lease,
		Site: r.site, Floor: r.floor, Age: int64(now - r.renewedAt)}
}

func (v *voter) exportLeases(now Mono) *bus.LeaseState {
	out := &bus.LeaseState{Leases: make([]bus.Lease, len(v.regs))}
	for i := range v.regs {
		out.Leases[i] = v.regs[i].exportLease(now)
	}
	return out
}

// importLease extends r to cover l. Counting from receipt only lengthens a lease.
func (r *reg) importLease(l *bus.Lease, now Mono) {
	until := now + Mono(l.Left)
	same := l.Holder == r.holder
	switch {
	case l.Holder.IsZero():
	case same && l.Life < r.life:
	case same && l.Life == r.life:
		if l.Stat.Offset >= r.lease.Offset {
			r.lease, r.floor = l.Stat, max(r.floor, l.Floor)
		}
	case same || r.holder.IsZero() || l.Epoch > r.leaseEpoch:
		if !same { // a restart of the new holder must not end the other holder's lease
			r.unknownUntil = max(r.unknownUntil, r.leaseUntil)
		}
		r.holder, r.life, r.site, r.lease, r.floor = l.Holder, l.Life, l.Site, l.Stat, l.Floor
		r.requestedAt, r.bumpFrom = 0, 0
	default:
		r.unknownUntil = max(r.unknownUntil, until)
	}
	r.leaseUntil, r.unknownUntil = max(r.leaseUntil, until), max(r.unknownUntil, now+Mono(l.Unknown))
	r.leaseEpoch, r.renewedAt = max(r.leaseEpoch, l.Epoch), max(r.renewedAt, now-Mono(l.Age))
}

// importLeases merges another voter's lease state. A protocol 1 node sends none, so every lease
// may run for a whole node timeout.
func (v *voter) importLeases(s *bus.LeaseState, now, timeout Mono) {
	if s == nil {
		v.quarantine(now + timeout)
		return
	}
	for i := range s.Leases {
		v.reg(s.Leases[i].Shard).importLease(&s.Leases[i], now)
	}
}

// mergeLeases bounds each shard's lease from the states of the frozen voters (nil: no answer).
// A lease is valid only while a quorum honours it, so any set of voters that intersects every
// quorum gives a bound. Taking those with the shortest leases keeps one restarted voter's
// quarantine from spreading to the whole next configuration.
func (v *voter) mergeLeases(old voterConfig, frozen []*voter, now Mono) {
	type answer struct {
		voter int
		lease bus.Lease
	}
	for k := range v.regs {
		r := &v.regs[k]
		var answers []answer
		for i, f := range frozen {
			if f != nil {
				answers = append(answers, answer{i, f.reg(r.Shard).exportLease(now)})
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
