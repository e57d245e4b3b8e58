package scripts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

func TestBusyLastsUntilTheLastSlowScriptEnds(t *testing.T) {
	m := NewMonitor(new(gate.Word), func() int64 { return 0 }, Hooks{})
	function, eval := &slowScript{ended: make(chan struct{})}, &slowScript{eval: true, ended: make(chan struct{})}
	m.addSlow(function)
	m.addSlow(eval)
	require.Equal(t, resp.ErrBusyFunction, m.Busy())
	victim, _ := m.killableScript(true)
	require.Same(t, eval, victim)
	require.True(t, eval.become(written))
	require.False(t, eval.become(killed))
	_, err := m.killableScript(true)
	require.Equal(t, resp.ErrUnkillable, err)
	m.removeSlow(function)
	require.Equal(t, resp.ErrBusyScript, m.Busy())
	m.removeSlow(eval)
	require.Empty(t, m.Busy())
}
