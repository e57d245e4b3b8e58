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

// The primary is the only voter, so the next voters know its lease only from its own register.
func TestNewVotersHonorTheLeaseOfAPrimaryThatWasReset(t *testing.T) {
	for _, hard := range []bool{false, true} {
		n := newNet(t, 6, 2*Second)
		primary, replica := n.nodes[0], n.nodes[3]
		primary.ok(Admin{Kind: AdminReset, Hard: hard})
		primary.id = primary.m.self
		n.create(3, 1)
		n.pin(0)
		for range 3 {
			voter := n.addNode()
			voter.cfg.AutoVoters = false
			voter.ok(Admin{Kind: AdminMeet, IP: "127.0.0.1", Port: 7000, CPort: 17000})
		}
		n.run(10 * Second)
		n.lag = map[bus.Kind]Mono{bus.KindLeaseReq: 20 * Second, bus.KindAccept: 20 * Second}
		n.pin(6, 7, 8)
		n.isolate(0, true)
		n.lag = nil
		require.True(t, primary.serves())

		replica.ok(Admin{Kind: AdminFailover, Mode: FailoverForce})
		for end := n.now + 6*Second; n.now < end && !replica.serves(); {
			n.run(5 * Millisecond)
		}
		require.True(t, replica.serves())
		require.False(t, primary.serves(), "hard: %v", hard)
	}
}
