package bus

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPositionOrder(t *testing.T) {
	ascending := []Position{
		{Offset: 900},
		{Marker{Boot: 1}, 5},
		{Marker{Epoch: 2, Boot: 7}, 10},
		{Marker{Epoch: 2, Boot: 7}, 800},
		{Marker{Epoch: 2, Boot: 8}, 20},
		{Marker{Epoch: 3, Boot: 1}, 15},
		{Marker{Era: 1, Epoch: 2, Boot: 1}, 0},
	}
	for i, a := range ascending {
		for k, b := range ascending {
			require.Equal(t, cmp.Compare(i, k), a.Compare(b), "%v and %v", a, b)
		}
	}
}

func FuzzParseShardMarker(f *testing.F) {
	want := ShardMarker{ShardID{1, 2}, Marker{Era: 1 << 24, Epoch: 9, Boot: 3}}
	got, ok := ParseShardMarker(want.String())
	require.True(f, ok)
	require.Equal(f, want, got)
	for _, seed := range []string{want.String(), want.String() + "-1", want.Shard.String() + "-0-0-0", "", "x-1-2-3"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, ok := ParseShardMarker(text); ok {
			require.Equal(t, text, got.String())
		} else {
			require.Zero(t, got)
		}
	})
}
