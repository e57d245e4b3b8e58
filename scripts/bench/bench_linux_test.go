package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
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
		if c.Since == "8.10.0" || c.Since == "8.12.0" { // neither peer has these commands, so there is no ratio to measure
			continue
		}
		name, _, _ := strings.Cut(strings.ToLower(c.FullName()), "|")
		assert.True(t, c.ACL&data == 0 || len(c.Keys) == 0 || measured[name], "%s needs a unit in commands_linux.go", name)
	}
}

func TestAThirdOfTheWorkloadsIsHeldOut(t *testing.T) {
	all := workloads()
	held := slices.DeleteFunc(slices.Clone(all), func(w workload) bool { return !w.heldOut() })
	assert.InDelta(t, 1.0/3, float64(len(held))/float64(len(all)), 0.03)

	training := bench{train: true, only: regexp.MustCompile("")}
	assert.False(t, slices.ContainsFunc(held, training.selects))

	scripts := slices.Collect(maps.Values(literals))
	for _, w := range all {
		scripts = append(scripts, w.fill)
	}
	calls := regexp.MustCompile(`call\('(\w+)'`).FindAllStringSubmatch(strings.Join(scripts, " "), -1)
	require.NotEmpty(t, calls)
	for _, call := range calls {
		assert.False(t, isHeldOut(call[1]), "a script calls %s", call[1])
	}
}

func TestReportComparesWithTheBetterPeer(t *testing.T) {
	row := func(kind, name string, ours, peer, other float64) result {
		return result{kind: kind, name: name, heldOut: kind == "Sets", series: []series{
			{column{name: "ours"}, []float64{ours, ours, 99}},
			{column{name: "peer"}, []float64{peer, peer, peer}},
			{column{name: "peer", threaded: true}, []float64{other, other, other}},
		}}
	}
	results := []result{row("Lists", "fast", 1, 8, 9), row("Sets", "level", 3, 3, 3), row("Lists", "<slow>", 2, 5, 1)}
	require.Contains(t, summary(results), "| Lists | 2 | 1 | 4.2 | 0.50 <slow> | 8.0 fast |\n| Sets | 1 | 0 | 1.0 |")
	require.Contains(t, summary(results), "| All | 3 | 1 | 1.0 |")
	require.Contains(t, summary(results), "| **Held out** | 1 | 0 | 1.0 |")
	require.Contains(t, svg(results), "<title>&lt;slow&gt;: 0.50</title>")
	require.NotContains(t, svg(results), "%!")

	rate := row("", "rate", 600, 200, 300)
	rate.isRate = true
	require.Equal(t, "\n| Title | ours | peer | Ratio |\n|---|--:|--:|--:|\n| fast | 1.0 | 8.0 | level (0.081–8.0) |\n| rate | 600 | 300† | level (0.33–2.0) |\n",
		table("Title", results[0], rate))
}

func TestRatioIsLevelIfItsRangeIncludesOne(t *testing.T) {
	for want, peer := range map[string][]float64{
		"1.2 (1.1–1.3)":    {1.1, 1.2, 1.3},
		"0.80 (0.70–0.90)": {0.7, 0.8, 0.9},
		"level (0.90–1.3)": {0.9, 1.2, 1.3},
		"level (1.0–1.3)":  {1.04, 1.2, 1.3},
		"level (0.70–1.0)": {0.7, 0.8, 0.999},
		"1.0":              {1},
	} {
		ours := []float64{1, 1, 1}[:len(peer)]
		assert.Equal(t, want, result{series: []series{{values: ours}, {values: peer}}}.ratioCell())
	}
}

func TestFiguresAreRoundedToTheNoise(t *testing.T) {
	for value, want := range map[float64]string{0: "0.0", 0.456: "0.46", 0.999: "1.0", 9.96: "10", 47.84: "48", 224193: "220000"} {
		assert.Equal(t, want, result{}.format(value))
	}
	assert.Equal(t, "103", result{isMemory: true}.format(103.19))
}

func TestAPreloadCountsThroughTheKeys(t *testing.T) {
	l := newLoad(workload{unit: "MSET a:$r $v b[$r] $s; GET $n", keys: 3, size: 7, valueBytes: 2}, subject{})
	l.numbers.ordered = true
	var want []byte
	for _, argv := range []string{"MSET a:000000000000 vv b[000000000001] 1", "GET 7", "MSET a:000000000002 vv b[000000000000] 2", "GET 7"} {
		want = resp.AppendCommandStrings(want, strings.Fields(argv)...)
	}
	require.Equal(t, string(want), string(l.template.appendUnit(l.template.appendUnit(nil, &l.numbers), &l.numbers)))
}

func TestArrivalsGoToTheShardOfTheirKey(t *testing.T) {
	for number := range 2000 {
		a, at := newArrival("GET", number, 3), int(slot.OfString(fmt.Sprintf("session:%08d", number)))
		require.True(t, firstSlot(a.shard, 3) <= at && at < firstSlot(a.shard+1, 3), "slot %d", at)
	}
	require.InDelta(t, 5000, len(plan(3, 5000, false, 1)), 250)
	require.Empty(t, plan(3, 0, false, 1))
}

func TestPackageRecords(t *testing.T) {
	records := packageRecords("Package: a\nTag: x::y,\n <z>\n\nPackage: \"b\"\n\n")
	require.Equal(t, []record{{"Package", "a", "Tag", "x::y, <z>"}, {"Package", `"b"`}}, records)
	require.Equal(t, `{"Package":"a","Tag":"x::y, <z>"} {"Package":"\"b\""}`, records[0].json()+" "+records[1].json())
}

func TestTheManualHasASectionForEachSuite(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/performance.md")
	require.NoError(t, err)
	for _, suite := range append(slices.Collect(maps.Keys(suites)), "hardware") {
		replaced, err := replaceSection(string(page), suite, "new\n")
		require.NoError(t, err)
		require.Contains(t, replaced, "<!-- "+suite+" -->\nnew\n<!-- end of "+suite+" -->")
	}
}
