//go:build integration

package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// Redis keeps two rules with one destination after a destination is renamed over another.
func TestRenameOfSeriesWithIrregularRules(t *testing.T) {
	t.Parallel()
	n := startPeer(t, proc.Binary())
	restore := func(key, source string, destinations ...string) {
		s, object := value.NewSeries(key, series.DefaultSettings())
		s.Source, s.HasSource = source, source != ""
		for _, destination := range destinations {
			s.Rules = append(s.Rules, series.Rule{Destination: destination, Buckets: series.Buckets{Duration: 10}, Aggregator: series.Sum, Open: series.NoBucket})
		}
		n.Must("RESTORE", key, 0, string(rdb.AppendPayload(nil, &rdb.Value{Type: value.TimeSeries, Encoding: value.Raw, Object: object}, rdb.WriterOptions{})))
	}
	restore("twice", "", "sums", "sums")
	restore("sums", "twice")
	restore("loop", "loop", "loop")
	mustLines(n, "RENAME twice source", "RENAME loop alone", "TS.MADD source 1 2 source 11 3 alone 1 2 alone 11 3")
	require.Equal(t, "[[0 2]]", n.Do("TS.RANGE", "sums", "-", "+"))
	require.Equal(t, "[[1 2] [11 3]]", n.Do("TS.RANGE", "alone", "-", "+"))
}
