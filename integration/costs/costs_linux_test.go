//go:build integration

package costs

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var (
	largeMB     = flag.Int("costs.mb", 40, "megabytes of data in the larger run; the smaller one has a tenth")
	withRelease = flag.Bool("costs.compare", false, "compare with the previous release")
)

func TestMain(m *testing.M) { proc.Main(m) }

func TestEachOperationCostsOnlyWhatItsJobNeeds(t *testing.T) {
	for _, dataBytes := range []int{*largeMB * 100_000, *largeMB * 1_000_000} {
		t.Run(fmt.Sprintf("%gMB", float64(dataBytes)/1e6), func(t *testing.T) {
			t.Parallel()
			costs := measure(t, proc.Binary(), dataBytes)
			require.Len(t, costs, len(bounds), "each operation needs a bound")
			for _, b := range bounds {
				require.Contains(t, costs, b.name)
				c := costs[b.name]
				for i, limit := range b.limits(dataBytes, c.elapsed.Seconds()) {
					if c.of[i] > limit {
						t.Errorf("%s: %s is %d, but at most %d is needed, because %s", b.name, countNames[i], c.of[i], limit, b.reason)
					}
				}
			}
			if *withRelease {
				compare(t, costs, dataBytes)
			}
		})
	}
}

// explained has the reason for each count that is meant to exceed that of the previous release by half. The keys have the form
// "version/operation/count".
var explained = map[string]string{}

// compare prints the counts beside those of the previous release. It fails for one that has grown by half without an explanation.
func compare(t *testing.T, current map[string]cost, dataBytes int) {
	version, earlier := proc.PreviousVersion(t), measure(t, proc.PreviousRelease(t), dataBytes)
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "with %d bytes\tcount\t%s\tthis build\t\n", dataBytes, version)
	for _, b := range bounds {
		before, now := earlier[b.name], current[b.name]
		noise := bound{fixedBytes: b.fixedBytes, fixedMemory: 16 * mb}.limits(0, now.elapsed.Seconds())
		for i, name := range countNames {
			var note string
			known := count(i) != peakMemory || !before.peakHidden
			if known && now.of[i] > before.of[i]*3/2+noise[i] {
				key := version + "/" + b.name + "/" + name
				note = "grown by half: " + explained[key]
				assert.NotEmpty(t, explained[key], "%s has grown from %d to %d", key, before.of[i], now.of[i])
			}
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%s\n", b.name, name, before.of[i], now.of[i], note)
		}
	}
	require.NoError(t, table.Flush())
	t.Log("\n" + text.String())
}
