package progress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyASoundStrictCopyWithoutAlwaysPromises(t *testing.T) {
	for c, want := range map[Copy]bool{
		{Strict: true, Current: true}:                true,
		{Current: true}:                              false,
		{Strict: true}:                               false,
		{Strict: true, Current: true, Durable: true}: false,
		{Strict: true, Current: true, Flawed: true}:  false,
	} {
		var intake Intake
		intake.BeginBatch()
		require.Equal(t, want, intake.Promise(intake.Batch(), 10, c), "%+v", c)
		require.Equal(t, want, intake.Promised() == 10, "%+v", c)
	}
}

func TestPromiseGrowsOnlyDuringItsBatchAndLastsUntilItIsSettled(t *testing.T) {
	var intake Intake
	sound, flawed := Copy{Strict: true, Current: true}, Copy{Flawed: true}
	require.False(t, intake.Promise(intake.Batch(), 10, sound))
	require.False(t, intake.Broken(flawed))

	intake.BeginBatch()
	batch := intake.Batch()
	require.True(t, intake.Promise(batch, 10, sound))
	intake.EndBatch()
	require.False(t, intake.Promise(batch, 20, sound))
	intake.BeginBatch()
	require.False(t, intake.Promise(batch, 20, sound))
	require.EqualValues(t, 10, intake.Promised())
	require.False(t, intake.Broken(sound))
	require.True(t, intake.Broken(flawed))
	intake.Settle()
	require.Zero(t, intake.Promised())
}
