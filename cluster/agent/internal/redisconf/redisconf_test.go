package redisconf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

var a, b, c, d, shard = bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}, bus.NodeID{4}, bus.NodeID{5}

// In sample, A has replaced the failed primary D, and B has no shard id.
const sample = `$A 127.0.0.1:7000@17000,,tls-port=0,shard-id=$S myself,master - 0 0 5 connected 0-99 101 [7->-$B] [100-<-$B]
$B ::1:7001@17001,host master - 0 0 2 connected 100 102-16383
$C 127.0.0.1:7002@17002 slave $A 0 0 5 connected
$D :0@0,,shard-id=$S master,fail,noaddr - 0 0 1 disconnected
vars currentEpoch 6 lastVoteEpoch 0
`

func expand(text string) []byte {
	return []byte(strings.NewReplacer("$A", a.String(), "$B", b.String(), "$C", c.String(), "$D", d.String(), "$S", shard.String()).Replace(text))
}

func boot(seed *core.Seed) *topology.View {
	m, _ := core.New(core.DefaultConfig(), core.Boot{State: &topology.Loaded{Records: seed.Records()}}, core.Second)
	return m.View()
}

func TestConvertedStateBoots(t *testing.T) {
	seed, err := Parse(expand(sample))
	require.NoError(t, err)
	v := boot(seed)
	require.Equal(t, a, v.Self)
	require.EqualValues(t, 6, v.CurrentEpoch)
	require.Equal(t, []topology.Open{{Slot: 7, Peer: b}, {Slot: 100, Importing: true, Peer: b}}, v.OpenSlots)
	require.Equal(t, "::1", v.Nodes[1].IP)
	require.Equal(t, a, v.Nodes[2].Primary)
	for i, want := range []bus.ShardID{shard, b, shard, d} {
		require.Equal(t, want, v.Nodes[i].Shard)
		require.Equal(t, []int{101, 16283, 0, 0}[i], v.Nodes[i].SlotCount)
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	for _, edit := range [][3]string{
		{"vars currentEpoch 6 lastVoteEpoch 0\n", "", "truncated"},
		{"myself,", "", "no node has"},
		{"slave", "myself,slave", "line 3: a second node"},
		{"$C", "$B", "listed twice"},
		{"16383", "16384", "line 2"},
		{"17002", "70002", "out of range"},
		{"myself,master -", "myself,slave $S", "not another listed node"},
	} {
		_, err := Parse(expand(strings.Replace(sample, edit[0], edit[1], 1)))
		require.ErrorContains(t, err, edit[2])
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		if seed, err := Parse(expand(text)); err == nil {
			require.Equal(t, seed.Self, boot(seed).Self)
		}
	})
}
