package writer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/writer/writertest"
	"github.com/sextantdb/sextant/store/slot"
)

func TestAWriterReportsEveryFaultAndThenStops(t *testing.T) {
	writes, want := writertest.Script()
	require.NoError(t, writertest.EachFault(func(c *writertest.Cluster, fault writertest.Fault) {
		w, ctx := New(c.Cluster), t.Context()
		require.NoError(t, w.Mark(ctx))
		for _, write := range writes { // the errors must recur
			_ = w.Write(ctx, slot.OfString(write.Argv[1]), Command{DB: write.DB, Argv: write.Argv})
		}
		err := w.Flush(ctx)
		if err == nil {
			err = w.Each(func(_ int, p *Primary) error {
				_, err := p.Check(ctx)
				return err
			})
		}
		require.Equal(t, c.Failed(), err != nil, "%s: %v", fault, err)
		if !c.Failed() {
			require.Equal(t, want, c.Data())
		}
		for key, values := range c.Data() {
			require.IsIncreasing(t, values, fault)
			if fault == writertest.LostRequest || fault == writertest.LostReply {
				require.Equal(t, want[key][:len(values)], values, "a write follows a lost one")
			}
		}
	}))
}

func TestAReadFollowsTheQueuedWrites(t *testing.T) {
	c, err := writertest.Start(writertest.Refused, 1)
	require.NoError(t, err)
	defer c.Close()
	w, at := New(c.Cluster), slot.OfString("a")
	require.NoError(t, w.Write(t.Context(), at, Command{DB: 2, Argv: []string{"RPUSH", "a", "1"}}))
	replies, err := w.Read(t.Context(), at, 1, []string{"TIME"})
	require.NoError(t, err)
	require.Equal(t, []string{"1", "0"}, replies[0].Texts())
	require.Equal(t, map[string][]string{"2/a": {"1"}}, c.Data())
	_, err = w.Read(t.Context(), at, 0, []string{"RPUSH", "a", "2"})
	require.ErrorContains(t, err, `RPUSH "a": ERR refused`)
}
