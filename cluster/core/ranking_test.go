package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// The replica is at offset 100, and the primary's last report shows 90.
func TestReplicaIsNotAheadOfTheProcessThatFeedsIt(t *testing.T) {
	type shard struct {
		primary *peer
		replica *bus.Marker
	}
	for name, c := range map[string]struct {
		change func(shard)
		want   int64
	}{
		"the same process":             {func(shard) {}, 100},
		"a newer report":               {func(s shard) { s.primary.stat.Offset = 110 }, 110},
		"a restart from older files":   {func(s shard) { s.primary.boot += 1 << 32 }, 90},
		"a primary that lost its data": {func(s shard) { s.primary.stat.Marker = bus.Marker{} }, 90},
		"a replica of a successor":     {func(s shard) { s.replica.Epoch++ }, 90},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, 6, 2*Second)
			n.create(3, 1)
			m, marker := n.nodes[3].m, n.nodes[0].m.office.marker()
			primary := m.members.find(n.nodes[0].id)
			primary.stat.Marker, primary.stat.Offset = marker, 90
			own := &m.data.report
			own.Marker, own.Offset = bus.ShardMarker{Shard: m.shard(), Marker: marker}, 100
			c.change(shard{primary, &own.Marker.Marker})

			m.candidate.survey.ask()
			ranked := m.candidate.survey.rank(m.myRec(), 0).find(primary.row.ID)
			require.Equal(t, c.want, ranked.position.Offset)
		})
	}
}
