package scripts

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTokenModesThatRunTogether(t *testing.T) {
	modes := []Mode{Shared, NoScripts, Exclusive}
	for _, first := range modes {
		for _, second := range modes {
			var token Token
			require.True(t, token.Take(&Waiter{Mode: first}))
			require.Equal(t, first != NoScripts, token.Scripts() == 1)
			require.Equal(t, first == second && first != Exclusive, token.Take(&Waiter{Mode: second}), "%d, then %d", first, second)
		}
	}
}

// countingWaiter returns a Waiter and the number of its wakes.
func countingWaiter(mode Mode) (*Waiter, *int) {
	wakes := new(int)
	return &Waiter{Mode: mode, Wake: func() { *wakes++ }}, wakes
}

func TestPassWakesOneExclusiveWaiterOnce(t *testing.T) {
	var token Token
	first, firstWakes := countingWaiter(Exclusive)
	second, secondWakes := countingWaiter(Exclusive)
	require.True(t, token.Take(&Waiter{Mode: Exclusive}))
	token.Join(first, 0)
	token.Join(second, 0)
	require.Zero(t, *firstWakes)
	token.Release(Exclusive)
	token.Pass(1)
	token.Pass(2)
	require.Equal(t, []int{1, 0}, []int{*firstWakes, *secondWakes})

	token.Leave(first, 3) // its client has disconnected
	require.Equal(t, 1, *secondWakes)
	token.Leave(second, 4)
	require.False(t, token.Queued())
}

func TestOverlappingScriptsCannotStarveAWaiter(t *testing.T) {
	for _, mode := range []Mode{Exclusive, NoScripts} {
		var token Token
		script := &Waiter{Mode: Shared}
		waiter, wakes := countingWaiter(mode)
		require.True(t, token.Take(script))
		token.Join(waiter, 0)
		require.True(t, token.Take(script), "a later script overtakes at first")
		token.Join(waiter, overtakeWindow+1)
		require.False(t, token.Take(script))
		token.Release(Shared)
		token.Release(Shared)
		token.Pass(overtakeWindow + 2)
		require.Equal(t, 1, *wakes)
		require.True(t, token.Take(waiter))
		token.Release(mode)
		token.Leave(waiter, overtakeWindow+3)
		require.True(t, token.Take(script))
	}
}

func TestAWaiterInALongCommandLosesItsReservation(t *testing.T) {
	var token Token
	stuck, _ := countingWaiter(Exclusive)
	other, wakes := countingWaiter(Exclusive)
	require.True(t, token.Take(other))
	token.Join(stuck, 0)
	token.Release(Exclusive)
	token.Pass(overtakeWindow + 1)
	require.False(t, token.Take(other))
	token.Join(other, overtakeWindow+2+wakeTimeout)
	require.Equal(t, 1, *wakes)
	require.True(t, token.Take(other))
}

func TestASlowLoopIsPassedOverOnlyOnce(t *testing.T) {
	const delay = 20 * wakeTimeout // from a wake to the retry
	for _, mode := range []Mode{Shared, NoScripts, Exclusive} {
		var token Token
		slow, _ := countingWaiter(mode)
		fast, _ := countingWaiter(Exclusive)
		token.Join(slow, 0)
		token.Join(fast, delay-1)
		require.True(t, token.Take(fast))
		token.Leave(fast, delay-1)
		require.False(t, token.Take(slow))
		token.Join(slow, delay)

		token.Release(Exclusive)
		token.Pass(delay)
		token.Join(fast, 2*delay-1)
		require.False(t, token.Take(fast))
		require.True(t, token.Take(slow))
	}
}
