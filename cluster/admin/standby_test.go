package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestASwitchoverRefusesSlowClocks(t *testing.T) {
	now := time.Now()
	later := now.Add(time.Minute)
	require.NoError(t, checkSkew(later, now, now))
	require.NoError(t, checkSkew(now, now.Add(switchoverSkew), now))
	require.True(t, needsOperator(checkSkew(now, later, now)))
	require.True(t, needsOperator(checkSkew(now, now, later)))
}

func TestAnUndoneDemotionIsNotFinal(t *testing.T) {
	var d demotion
	drained := &finalTick{tick: 5, epoch: 1}
	d.drained.Store(drained)
	require.True(t, d.reach(drained, 5))
	require.EqualValues(t, 1, d.epochAt(6))
	d.drained.Store(nil)
	require.Zero(t, d.epochAt(6))
}
