package lua

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoadedListsTheNewestScriptsThatFit(t *testing.T) {
	e := New(Options{})
	compile := func(text string, load bool) *Script {
		s, err := e.Compile([]byte(text), load)
		require.Empty(t, err)
		return s
	}
	first, second, third := compile("return 1", true), compile("return 2", true), compile("return 3", true)
	evaluated := compile("return 4", false)
	compile("return 5"+strings.Repeat(" ", 1000), true)
	compile("return 1", true)
	require.Equal(t, []string{first.SHA, third.SHA}, e.Loaded(2*first.bytes()))
	require.True(t, e.IsLoaded(second.SHA))
	require.False(t, e.IsLoaded(evaluated.SHA))
	e.Flush()
	require.Empty(t, e.Loaded(1<<20))
}
