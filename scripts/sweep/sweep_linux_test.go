package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/resp/command"
)

func TestEveryDataCommandHasAWorkload(t *testing.T) {
	measured := map[string]bool{
		// These need another server or database, or are for debugging and replication.
		"migrate": true, "move": true, "restore-asking": true, "pfdebug": true, "pfselftest": true, "xcfgset": true, "xidmprecord": true,
	}
	for _, w := range workloads() {
		for request := range strings.SplitSeq(w.unit, "; ") {
			measured[strings.ToLower(strings.Fields(request)[0])] = true
		}
	}
	commands, err := node.DocTable()
	require.NoError(t, err)
	const data = command.CatString | command.CatBitmap | command.CatHash | command.CatList | command.CatSet | command.CatSortedSet |
		command.CatHyperLogLog | command.CatGeo | command.CatStream | command.CatKeyspace
	for _, c := range commands.All() {
		if c.Since == "8.10.0" { // neither peer has these commands, so there is no ratio to measure
			continue
		}
		name, _, _ := strings.Cut(strings.ToLower(c.FullName()), "|")
		assert.True(t, c.ACL&data == 0 || len(c.Keys) == 0 || measured[name], "%s needs a unit in commands_linux.go", name)
	}
}

func TestReportComparesWithTheBetterPeer(t *testing.T) {
	row := func(kind, name string, ours, peer, other float64) result {
		return result{kind, name, []costs{{"ours", []float64{ours, ours, 99}}, {"peer", []float64{peer, peer, peer}}, {"other", []float64{other, other, other}}}}
	}
	results := []result{row("Lists", "fast", 1, 8, 9), row("Sets", "level", 3, 3, 3), row("Lists", "<slow>", 2, 5, 1)}
	require.Contains(t, table(results), "| Lists | 2 | 1 | 2.00 | 0.50 <slow> | 8.00 fast |\n| Sets | 1 | 0 | 1.00 |")
	require.Contains(t, table(results), "| **All** | 3 | 1 | 1.59 |")
	require.Contains(t, svg(results), "<title>&lt;slow&gt;: 0.50</title>")
	require.NotContains(t, svg(results), "%!")
}
