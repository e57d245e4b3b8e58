package timeseries_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

func setup(commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	var o timeseries.Options
	return [][]command.Command{
		timeseries.Commands(o),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no, Shared: no, Relink: o.Relink}),
		str.Commands(str.Options{MaxBulk: func() int64 { return 512 << 20 }, LazyExpire: no}),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }

// FuzzQuery parses a label query, and merges a result that another node may have damaged.
func FuzzQuery(f *testing.F) {
	record := []byte("\x01\x00\x00\x00k\x04\x00\x00\x00\x01a\x01b\x10\x00\x00\x000123456789abcdef")
	f.Add([]byte("TS.MRANGE - + WITHLABELS AGGREGATION avg 10 FILTER a=(b,c) d!= GROUPBY a REDUCE sum"), record)
	f.Add([]byte("TS.MGET SELECTED_LABELS a FILTER a=b"), record)
	f.Fuzz(func(t *testing.T, line, result []byte) {
		q, refusal := timeseries.ParseQuery(bytes.Split(line, []byte(" ")))
		if refusal != "" {
			return
		}
		w := resp.NewWriter(nil, resp.RESP2)
		if q.Write(w, [][]byte{result}, func(int64) error { return nil }) == nil {
			require.True(t, bytes.HasPrefix(w.Bytes(), []byte("*")))
		}
	})
}

// A payload may have rules that no command creates.
func TestRenameSurvivesImpossibleRules(t *testing.T) {
	for _, destinations := range [][]string{{"raw"}, {"sums", "sums"}} {
		c := commandtest.New(t, setup(nil)...).Client(0)
		for _, key := range []string{"raw", "sums"} {
			s, object := value.NewSeries(key, series.DefaultSettings())
			s.Source, s.HasSource = "raw", true
			for _, name := range destinations {
				rule := series.Rule{Destination: name, Buckets: series.Buckets{Duration: 1}, Aggregator: series.Sum, Open: series.NoBucket}
				s.Rules = append(s.Rules, rule)
			}
			payload := rdb.Dumper{}.AppendDump(nil, &value.Value{Type: value.TimeSeries, Encoding: value.Raw, Object: object})
			require.NoError(t, c.Do("RESTORE", key, "0", string(payload)).Reply.Err())
		}
		require.NoError(t, c.Do("RENAME", "raw", "renamed").Reply.Err())
		require.NoError(t, c.Do("TS.ADD", "renamed", "1", "1").Reply.Err())
	}
}

func TestAWriteCountsAsAUseOfItsDestinations(t *testing.T) {
	b := commandtest.New(t, setup(nil)...)
	c := b.Client(0)
	c.Do("TS.CREATE", "raw")
	c.Do("TS.CREATE", "sums")
	c.Do("TS.CREATERULE", "raw", "sums", "AGGREGATION", "sum", "3600000")
	b.Now += 60_000
	require.EqualValues(t, 60, c.Do("OBJECT", "IDLETIME", "sums").Reply.Int)
	c.Do("TS.ADD", "raw", "1", "1")
	require.Zero(t, c.Do("OBJECT", "IDLETIME", "sums").Reply.Int)
}
