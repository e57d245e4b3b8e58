package scripts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

func TestAnAttemptIsFutileOnlyAfterAnEqualOneHasFailedInTheRound(t *testing.T) {
	m := NewMonitor(new(gate.Word), func() int64 { return 0 }, Hooks{})
	running, waiting := NewHolder(m, func() {}), NewHolder(m, func() {})
	require.True(t, running.Take(Exclusive))
	running.AdmitUntil(10)
	require.False(t, waiting.Futile(Exclusive, 11))
	require.False(t, waiting.Futile(0, 11))

	require.False(t, waiting.Take(Exclusive))
	require.True(t, waiting.Futile(Exclusive, 11))
	require.False(t, waiting.Futile(Shared, 11))
	require.False(t, waiting.Futile(0, 11))

	require.False(t, waiting.AwaitAdmission(11, false))
	require.True(t, waiting.Futile(0, 11))
	running.Release()
	require.False(t, waiting.Futile(0, 11), "the script has ended")

	waiting.EndRound()
	require.False(t, waiting.Futile(Exclusive, 11))
}
