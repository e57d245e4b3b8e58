package scripts

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUnitScriptIsStoppedWithoutThreshold(t *testing.T) {
	var u Transaction
	require.Empty(t, u.interrupt(int64(time.Second), 0))
	require.Equal(t, unitScriptTimeout, u.interrupt(int64(time.Minute), 0))
}
