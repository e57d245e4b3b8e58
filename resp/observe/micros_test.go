package observe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMicrosAddsAllCommandsAndShards(t *testing.T) {
	c := NewCommands(make([]string, 130), 2)
	for range 2 {
		c.Shard(0).Ran(0, 1, 1500)
		c.Shard(1).Ran(0, 3, 1500)
		c.Shard(1).Ran(64, 2, 20_000)
		c.Shard(0).Ran(129, 1, 100_900)
		require.EqualValues(t, 123, c.Micros())
		c.Reset()
		require.Zero(t, c.Micros())
	}
}
