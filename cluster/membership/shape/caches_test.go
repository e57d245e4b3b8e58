package shape

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	testSlotBytes = 100
	testJobBytes  = 100 * testSlotBytes
)

// shrinkingStep returns the move that empties one of three shards, and a slot of that shard.
func shrinkingStep(t *testing.T) (*model, *Step, slot.Slot) {
	m := filled(t, "ab bc ca", 10)
	m.declare(Spec{Shards: 2, Replicas: 1})
	choice := m.plan().step
	m.edit(choice.Claim())
	m.edit(choice.Release(m.v, nil))
	s := m.plan().step
	require.Equal(t, Move, s.Kind, s.Text)
	return m, s, s.Actor.Ranges[0].First
}

// sizesWith gives each slot one protected byte, except for the slot large.
func sizesWith(large slot.Slot, total, protected int64) capacity.Sizes {
	choose := func(ofLarge, ofOthers int64) func(slot.Slot) int64 {
		return func(x slot.Slot) int64 {
			if x == large {
				return ofLarge
			}
			return ofOthers
		}
	}
	return capacity.Sizes{Total: choose(total, testSlotBytes), Protected: choose(protected, 1)}
}

func TestOnlyProtectedKeysHaveToFit(t *testing.T) {
	_, step, x := shrinkingStep(t)
	size := sizesWith(x, testSlotBytes, 1)
	require.False(t, step.FitsWithoutEviction(size.Total, []int64{3000, 3000}))
	s, err := step.FitProtected(size, []int64{3000, 3000}, testJobBytes)
	require.NoError(t, err)
	require.False(t, s.Evicts)
	var moved int
	for _, job := range s.Migrations() {
		require.LessOrEqual(t, capacity.Bytes(&job, size.Total), int64(testJobBytes))
		moved += job.Len()
	}
	require.Len(t, s.Slots, moved)

	_, err = step.FitProtected(size, []int64{2000, 2000}, testJobBytes)
	require.ErrorIs(t, err, ErrNoRoom)
}

func TestLargeSlotNeedsRoomForItsCacheKeys(t *testing.T) {
	_, step, x := shrinkingStep(t)
	size := sizesWith(x, 5*testJobBytes, 1)
	_, err := step.FitProtected(size, []int64{3 * testJobBytes, 3 * testJobBytes}, testJobBytes)
	require.ErrorIs(t, err, ErrNoRoom)
	require.ErrorContains(t, err, fmt.Sprintf("slot %d has", x))

	s, err := step.FitProtected(size, []int64{4 * testJobBytes, 4 * testJobBytes}, testJobBytes)
	require.NoError(t, err)
	require.Equal(t, []slot.Slot{x}, s.Slots)
}

func TestMoveThatHasEvictedWaitsForTheOperator(t *testing.T) {
	for name, request := range map[string]func(*model){
		"declare": func(m *model) { m.declare(Spec{Shards: 2, Replicas: 1}) },
		"resume":  func(m *model) { m.edit(Pause(false)) },
	} {
		m, _, x := shrinkingStep(t)
		fit := func() (*Step, error) {
			return m.plan().step.FitProtected(sizesWith(x, 5*testJobBytes, 5*testJobBytes), []int64{9 * testJobBytes, 9 * testJobBytes}, testJobBytes)
		}
		s, err := fit()
		require.NoError(t, err, name)
		require.True(t, s.Evicts, name)
		m.edit(MarkEvicting(true))
		_, err = fit()
		require.ErrorIs(t, err, ErrNoRoom, name)
		require.ErrorContains(t, err, "--resume", name)
		require.NotContains(t, err.Error(), ErrNoRoom.Error(), name)
		request(m)
		_, err = fit()
		require.NoError(t, err, name)
	}
}

func TestResumeContinuesAGrowthThatHasEvicted(t *testing.T) {
	for _, evicting := range []bool{false, true} {
		r := Record{Uneven: true, Evicting: evicting}
		require.NoError(t, Pause(false)(&r))
		require.Equal(t, evicting, r.Resharding)
	}
}
