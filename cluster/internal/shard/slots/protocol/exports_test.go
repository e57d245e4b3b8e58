package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func oneSlot(s slot.Slot) slot.Set { return slot.SetOf(slot.Range{First: s, Last: s}) }

func TestExportLogKeepsSlotsUntilTheFilesAreNewer(t *testing.T) {
	changed := time.Unix(100, 0)
	older, newer := changed.Add(-1), changed.Add(1)
	logged, other, both := oneSlot(1), oneSlot(2), slot.SetOf(slot.Range{First: 1, Last: 2})
	for name, c := range map[string]struct {
		Exports
		unresolved, owned, want slot.Set
		filesAsOf               time.Time
	}{
		"never saved":        {want: logged},
		"saved before":       {filesAsOf: older, want: logged},
		"saved after":        {filesAsOf: newer},
		"about to freeze":    {Exports: Exports{pinned: []*slot.Set{&other}}, filesAsOf: newer, want: both},
		"frozen":             {unresolved: other, filesAsOf: newer, want: both},
		"not yet cleaned up": {unresolved: logged, filesAsOf: newer, want: logged},
		"the job failed":     {owned: logged},
		"outcome unknown":    {unresolved: logged, owned: logged, want: logged},
		"frozen for a while": {Exports: Exports{seen: other}, filesAsOf: older, want: both},
	} {
		c.ChangedAt = changed
		got := c.next(logged, c.unresolved, c.owned, c.filesAsOf)
		require.Equal(t, c.want.String(), got.String(), name)
	}
}
