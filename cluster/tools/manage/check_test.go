package manage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

func TestCheckReportsAContestedRangeOnce(t *testing.T) {
	claim := func(id string, first, last slot.Slot) Seen {
		return Seen{Addr: id, Nodes: []nodelist.Node{{ID: id, Flags: []string{"myself", "master"}, Slots: slot.SetOf(slot.Range{First: first, Last: last})}}}
	}
	report := Check([]Seen{claim("a", 0, 16383), claim("b", 100, 5000)})
	require.Contains(t, report.Problems, "slots 100-5000 are served by a and by b")
	require.Len(t, report.Problems, 2) // the views also differ
}
