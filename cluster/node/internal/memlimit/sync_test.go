package memlimit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSyncDropsOldDataOnlyForDataThatFits(t *testing.T) {
	const mb = 1 << 20
	for name, c := range map[string]struct {
		sync  Sync
		keeps bool
	}{
		"both fit":                     {Sync{Bytes: 50 * mb, BothFit: true}, true},
		"both were expected to fit":    {Sync{Bytes: 50 * mb, BothFit: true, Refused: true}, false},
		"the new data fits alone":      {Sync{Bytes: 150 * mb, Swap: true, Refused: true}, false},
		"too large after a refusal":    {Sync{Bytes: 250 * mb, Refused: true}, true},
		"too large for swapdb":         {Sync{Bytes: 250 * mb, Swap: true}, true},
		"an estimate alone, no swapdb": {Sync{Bytes: 250 * mb}, false},
	} {
		c.sync.Used, c.sync.Headroom = 100*mb, 100*mb
		require.Equal(t, c.keeps, c.sync.KeepsOldData(), name)
	}
}
