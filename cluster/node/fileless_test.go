package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodeThatHasWrittenFilesIsNotFileless(t *testing.T) {
	t.Parallel()
	n := serve(t, "save", "", "appendonly", "yes")
	require.Equal(t, "OK", n.dial().do("CONFIG", "SET", "appendonly", "no"))
	require.False(t, n.markers.RunsAsCache(), "a restart loads the AOF")

	n = serve(t, "save", "")
	c := n.dial()
	require.True(t, n.markers.Fileless())
	require.Equal(t, "OK", c.do("SAVE"))
	require.False(t, n.markers.Fileless())
	require.True(t, n.markers.RunsAsCache(), "an election compares the position of the file")
	require.Equal(t, "OK", c.do("CONFIG", "SET", "appendonly", "yes"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "appendonly", "no"))
	require.False(t, n.markers.RunsAsCache())
}

func TestNodeThatSavesAtItsStopIsNotFileless(t *testing.T) {
	t.Parallel()
	n := serve(t, "save", "")
	c := n.dial()
	for _, directive := range []string{"shutdown-on-sigterm", "shutdown-on-sigint"} {
		require.Equal(t, "OK", c.do("CONFIG", "SET", directive, "save now"))
		require.False(t, n.markers.Fileless(), directive)
		require.True(t, n.markers.RunsAsCache(), "a crash leaves no file")
		require.Equal(t, "OK", c.do("CONFIG", "SET", directive, "nosave"))
		require.True(t, n.markers.Fileless(), directive)
	}
}
