package standbyclient

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer/writertest"
	"github.com/sextantdb/sextant/store/slot"
)

func TestAStandbyAppliesEachWriteOnceThroughEveryFault(t *testing.T) {
	writes, want := writertest.Script()
	end := standby.Position{Seq: 1}
	// attempt reports whether all slots had the writes before it began.
	attempt := func(c *writertest.Cluster) (done bool, err error) {
		target, err := Open(t.Context(), c.Cluster, writertest.Role)
		require.NoError(t, err)
		defer target.Close()
		if target.At == end {
			return true, nil
		}
		target.At = standby.Position{}
		for _, write := range writes {
			if err := target.Queue(t.Context(), slot.OfString(write.Argv[1]), write.DB, write.Argv); err != nil {
				return false, err
			}
		}
		target.At = end
		return false, cmp.Or(target.Advance(t.Context(), target.Lanes...), target.Wait())
	}
	require.NoError(t, writertest.EachFault(func(c *writertest.Cluster, fault writertest.Fault) {
		done, err := attempt(c)
		require.Equal(t, c.Failed() && fault == writertest.Refused, session.Rejected(err), "%s: %v", fault, err)
		for tries := 0; !done; tries++ {
			require.Less(t, tries, 2, fault)
			done, err = attempt(c)
			require.NoError(t, err)
		}
		require.Equal(t, want, c.Data(), fault)
	}))
}
