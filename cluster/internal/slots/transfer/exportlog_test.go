package transfer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

func TestExportLogKeepsSlotsUntilTheFilesAreNewer(t *testing.T) {
	changed := time.Unix(100, 0)
	older, newer := changed.Add(-1), changed.Add(1)
	logged, other, both := oneSlot(1), oneSlot(2), slot.SetOf(slot.Range{First: 1, Last: 2})
	for name, c := range map[string]struct {
		exports
		unresolved, owned, want slot.Set
		filesAsOf               time.Time
	}{
		"never saved":        {want: logged},
		"saved before":       {filesAsOf: older, want: logged},
		"saved after":        {filesAsOf: newer},
		"about to freeze":    {exports: exports{pinned: map[*slot.Set]struct{}{&other: {}}}, filesAsOf: newer, want: both},
		"frozen":             {unresolved: other, filesAsOf: newer, want: both},
		"not yet cleaned up": {unresolved: logged, filesAsOf: newer, want: logged},
		"the job failed":     {owned: logged},
		"outcome unknown":    {unresolved: logged, owned: logged, want: logged},
		"frozen for a while": {exports: exports{seen: other}, filesAsOf: older, want: both},
	} {
		c.changedAt = changed
		got := c.next(logged, c.unresolved, c.owned, c.filesAsOf)
		require.Equal(t, c.want.String(), got.String(), name)
	}
}

func TestExportLogFormat(t *testing.T) {
	shard, slots := bus.ShardID{1}, slot.SetOf(slot.Range{Last: 499}, slot.Range{First: 16383, Last: 16383})
	text := `{"format":1,"shard":"` + shard.String() + `","slots":["0-499","16383"]}` + "\n"
	require.Equal(t, text, string(encodeExports(shard, &slots)))
	got, err := decodeExports(shard, []byte(text))
	require.NoError(t, err)
	require.Equal(t, slots, got)
	got, err = decodeExports(bus.ShardID{2}, []byte(text))
	require.NoError(t, err)
	require.True(t, got.Empty(), "the log of another shard")
	_, err = decodeExports(shard, []byte(`{"format":2}`))
	require.ErrorContains(t, err, "unknown format 2")
}

func FuzzExportLog(f *testing.F) {
	var shard bus.ShardID
	f.Add(encodeExports(shard, &allSlots))
	f.Add([]byte(`{"format":1,"shard":"` + shard.String() + `","slots":["5","9-99999"]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		slots, err := decodeExports(shard, text)
		if err != nil || slots.Empty() {
			require.True(t, slots.Empty())
			return
		}
		again, err := decodeExports(shard, encodeExports(shard, &slots))
		require.NoError(t, err)
		require.Equal(t, slots, again)
	})
}
