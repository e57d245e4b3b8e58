package transfer

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
)

// twoShards is the view of a node that owns all slots but the last.
func twoShards() *topology.View {
	v := &topology.View{Self: bus.NodeID{1}, Nodes: []topology.Node{{ID: bus.NodeID{1}}, {ID: bus.NodeID{2}}}, SlotVer: 1, Protocol: 2}
	v.Owner = &topology.SlotTable{16383: 1}
	return v
}

var withNodeIDs = strings.NewReplacer("$self", bus.NodeID{1}.String(), "$peer", bus.NodeID{2}.String(), "$other", bus.NodeID{3}.String()).Replace

var exportRefusals = map[string]string{
	"SLOTSRANGE 0 5 9 9 NODE $peer RATE 1 slotsrange 6 6 node $peer": "",

	"SLOTSRANGE\x00 0 5 NODE $peer":     "",
	"SLOTS 0 5 NODE $peer":              "ERR syntax error",
	"SLOTSRANGE 0 5 NODE $peer RATE":    "ERR syntax error",
	"SLOTSRANGE NODE $peer":             "ERR No slot ranges specified",
	"SLOTSRANGE 0 16384 NODE $peer":     "ERR Invalid or out of range slot",
	"SLOTSRANGE 0 5 7 NODE $peer":       "ERR Invalid or out of range slot",
	"SLOTSRANGE 9 5 NODE $peer":         "ERR Start slot number 9 is greater than end slot number 5.",
	"SLOTSRANGE 0 5 3 8 NODE $peer":     "ERR Slot range 3-8 overlaps with previous range 0-5.",
	"SLOTSRANGE 16383 16383 NODE $peer": "ERR Slots are not served by this node.",
	"SLOTSRANGE 0 16383 NODE $peer":     "ERR Requested slots span multiple shards",
	"SLOTSRANGE 0 5 NODE $self":         "ERR Target node can not be this node.",
	"SLOTSRANGE 0 5 NODE x":             "ERR Invalid node name: x",
	"SLOTSRANGE 0 5 NODE $other":        "ERR Unknown node name: $other",
	"SLOTSRANGE 0 5 NODE $peer RATE -1": "ERR RATE must be a number of bytes per second, or 0 for no limit.",

	"SLOTSRANGE 0 5 NODE $peer NOEVICT PLAN 4 10 1500":        "",
	"SLOTSRANGE 0 5 NODE $peer PLAN 4 10":                     "ERR syntax error",
	"SLOTSRANGE 0 5 NODE $peer PLAN 10 10 0":                  string(errPlan),
	"SLOTSRANGE 0 5 NODE $peer PLAN 4 10 9223372036854775807": string(errPlan),
}

func TestMigrateSlotsArguments(t *testing.T) {
	for args, want := range exportRefusals {
		v, argv := twoShards(), bytes.Fields([]byte(withNodeIDs(args)))
		_, refusal := parseExports(v, argv)
		require.Equal(t, withNodeIDs(want), string(refusal), args)
		v.Protocol = 1
		_, refusal = parseExports(v, argv)
		require.NotEmpty(t, refusal, args)
	}
}

func TestMigrationWaitsForWeightedVoters(t *testing.T) {
	v := twoShards()
	v.Protocol = 1
	require.Contains(t, protocol.Unsupported(v), "TRYAGAIN")
	v.Protocol = 2
	require.Empty(t, protocol.Unsupported(v))
}

func FuzzMigrateSlots(f *testing.F) {
	for args := range exportRefusals {
		f.Add([]byte(withNodeIDs(args)))
	}
	v := twoShards()
	f.Fuzz(func(t *testing.T, args []byte) {
		jobs, _ := parseExports(v, bytes.Fields(args))
		for _, j := range jobs {
			require.False(t, j.slots.Empty() || j.slots.Has(16383) || j.rate < 0)
			require.Equal(t, v.Nodes[1].ID, j.peer)
		}
	})
}
