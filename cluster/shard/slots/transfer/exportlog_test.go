package transfer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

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
