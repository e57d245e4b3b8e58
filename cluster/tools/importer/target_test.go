package importer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer/writertest"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

func TestAnImportStartsOverOrStopsAfterEveryFault(t *testing.T) {
	writes, want := writertest.Script()
	require.NoError(t, writertest.EachFault(func(c *writertest.Cluster, fault writertest.Fault) {
		w := newTargetWriter(c.Cluster, new(slot.SetOf(slot.Range{Last: slot.Count - 1})), nil)
		defer w.close()
		err, handled := w.open(t.Context()), 0
		for i := 0; i < len(writes) && err == nil; i++ {
			var handle replyHandler
			if i%3 == 0 {
				handle = func(replies []resp.Value, now int64) error {
					handled++
					require.EqualValues(t, 1000, now)
					return session.FirstError(replies)
				}
			}
			w.queue(replay.Key{DB: writes[i].DB, Name: writes[i].Argv[1]}, handle, writes[i].Argv)
			if w.full() || i == len(writes)-1 {
				err = w.flush(t.Context())
			}
		}
		if err == nil {
			err = w.check(t.Context())
		}
		switch {
		case !c.Failed():
			require.NoError(t, err)
			require.Equal(t, want, c.Data())
			require.Equal(t, len(writes)/3, handled)
		case fault == writertest.Refused:
			require.True(t, isFatal(err), err)
		default:
			require.True(t, isTargetLost(err), "%s: %v", fault, err)
		}
	}))
}
