package journal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOffsetCountsOnlyUnderAnOwnOrRelayedMarker(t *testing.T) {
	s := New("a", 0, 0, false)
	counted := func() int64 { _, offset, m := s.Position(); return m.Limit(offset) }
	final := func() int64 { _, offset := s.LastMarkedWrite(); return offset }
	var write Effects
	write.Append(0, []byte("DEL"), []byte("k"))

	s.ResetMarked(History{ID: "a"}, 100, "old", false)
	s.Append(&write)
	require.EqualValues(t, 100, counted(), "restarted")

	s.ResetMarked(History{ID: "a"}, 100, "old", true)
	s.AppendRaw([]byte("12345"), nil, 0)
	s.ForkHistory("b", false)
	s.Append(&write)
	require.EqualValues(t, 105, counted(), "promoted")

	s.AppendMarker([]byte("marker"), "new")
	s.AppendControl([]byte("ping"))
	require.Zero(t, final())
	end := s.Append(&write)
	s.AppendControl([]byte("ping"))
	s.ReplaceHistory(History{ID: "c"}, false)
	require.Equal(t, end, final())
	require.Equal(t, s.Offset(), counted())
}

func FuzzMarker(f *testing.F) {
	for _, text := range []string{"", "a-1", "a@7", "@0", "a@-1@", "a\r\n"} {
		f.Add(text, uint32(9))
	}
	f.Fuzz(func(t *testing.T, text string, end uint32) {
		m := ParseMarker(text)
		require.NotContains(t, string(m), "\n")
		if closed := m.ClosedAt(int64(end)); m != "" {
			require.Equal(t, m.Name(), closed.Name())
			require.Equal(t, m.Limit(int64(end)), closed.Limit(1<<40))
		}
	})
}
