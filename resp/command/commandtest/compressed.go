package commandtest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
)

// runCompressed requires the recorded output of a script from stores that compress every value after every command.
func runCompressed(t *testing.T, file string, setup func(Settings) [][]command.Command) {
	src, err := os.ReadFile(file)
	require.NoError(t, err)
	settings := Settings{}
	families := setup(settings)
	b := New(t, append(families, stage(families))...)
	for _, s := range b.stores {
		s.ObjectPool().Codec.Always = true
		s.SetCompression(true)
	}
	require.Equal(t, string(src), runScript(t, b, settings, string(src)))
}
