package search

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzBriefQuestion(f *testing.F) {
	f.Add([]byte("alice"), []byte{1, 2, 3}, uint64(7), uint16(3), true)
	f.Add([]byte{}, (&question{Op: opSeries, Groups: new(uint64(1))}).appendBrief(nil), uint64(0), uint16(0), false)
	f.Fuzz(func(t *testing.T, user, stats []byte, number uint64, db uint16, aggregate bool) {
		new(question).parseBrief(stats) // any bytes are safe
		want := question{Op: opRun, Digest: "digest", Aggregate: aggregate, Groups: new(^number), DB: int(db), Fold: true}
		if len(stats) > 0 {
			want.Stats = stats
		}
		if len(user) > 0 {
			want.Client = &client{User: user, Login: 2, Command: "FT.SEARCH"}
		}
		header := want.appendBrief(nil)
		setBriefSlots(header, number)
		var got question
		slots, ok := got.parseBrief(header)
		require.True(t, ok && isBrief(header))
		require.Equal(t, number, slots)
		require.Equal(t, want, got)
		_, ok = got.parseBrief(header[:len(header)-1])
		require.False(t, ok)
	})
}
