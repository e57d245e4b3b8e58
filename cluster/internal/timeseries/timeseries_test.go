package timeseries_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/str"
)

func setup(commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	var o timeseries.Options
	return [][]command.Command{
		timeseries.Commands(o),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no, Relink: o.Relink}),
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
