package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// An Accept waits for the primary's save, so renewals can overtake it.
func TestOvertakenAcceptKeepsTheLastRenewalsStat(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	m, shard := n.nodes[1].m, n.nodes[0].m.me.row.Shard
	primary, r := m.members.find(n.nodes[0].id), m.voter.register(shard)
	before := bus.Stat{Shard: shard, Flags: bus.StatEmpty, Cache: true}
	after := bus.Stat{Shard: shard, Offset: 100}
	sentAt := r.requestedAt

	m.voter.onLeaseReq(primary, &bus.LeaseReq{Shard: shard, Epoch: r.Rec.Epoch, TSend: sentAt + 2, Stat: after}, r.Rec.Primary.Inc)
	m.voter.onAccept(primary, &bus.Accept{Rec: r.Rec, TSend: sentAt + 1, Stat: before})
	require.Equal(t, after, r.leaseStat)

	after.Offset++
	m.voter.onAccept(primary, &bus.Accept{Rec: r.Rec, TSend: sentAt + 3, Stat: after})
	require.Equal(t, after, r.leaseStat)
}
