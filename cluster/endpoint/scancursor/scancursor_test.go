package scancursor

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANumberKeepsThePositionForItsOriginOnly(t *testing.T) {
	origin := NewOrigin()
	c := Cursor{Origin: origin, AtTarget: true, Slot: 16383, Position: 1<<18 - 1}
	require.Less(t, c.Number(), uint64(1<<53))
	back := FromNumber(c.Number())
	require.True(t, back.IsFrom(origin))
	require.False(t, back.IsFrom("00000000"))
	back.Origin = origin
	require.Equal(t, c, back)
	require.False(t, FromNumber(0).IsFrom(origin))
}

func FuzzCursor(f *testing.F) {
	f.Add(uint64(0), []byte("0-{06S}-0"))
	f.Add(^uint64(0), []byte("mABCD-{a}-12"))
	f.Fuzz(func(t *testing.T, n uint64, word []byte) {
		cursors := []Cursor{FromNumber(n)}
		if c, ok := Parse(word); ok && c.Slot == FromNumber(c.Number()).Slot && c.Origin == "" {
			cursors = append(cursors, c)
		}
		for _, c := range cursors {
			back, ok := Parse([]byte(c.String()))
			require.True(t, ok)
			require.Equal(t, c, back)
		}
	})
}
