package slot

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGroups(t *testing.T) {
	g, err := (*Groups)(nil).WithLines([]string{"a job: {t}x", "b job:big:"})
	require.NoError(t, err)
	for key, as := range map[string]string{"job:1": "a", "job:{t}": "a", "job:big:1": "b", "job": "job", "": "", "{t}y": "t"} {
		require.Equal(t, OfString(as), g.OfString(key), key)
	}
	for pattern, as := range map[string]string{"job:1*": "a", "job:*": "", "jo*": "", "{t}*": "", "{t}y*": "t", "job:": "a"} {
		s, ok := g.OfPattern([]byte(pattern))
		require.Equal(t, as != "", ok, pattern)
		require.True(t, !ok || s == OfString(as), pattern)
	}
	for _, line := range []string{"c job:", "c", "{c} p", "c p\x00", " p"} {
		_, err := g.WithLines([]string{line})
		require.Error(t, err, line)
	}
	require.Nil(t, g.Without("a").Without("b"))
}

func FuzzGroups(f *testing.F) {
	f.Add([]byte("a p q\nb pq"), []byte("pq{x}"))
	f.Fuzz(func(t *testing.T, text, key []byte) {
		var g, again Groups
		if g.UnmarshalText(text) != nil {
			return
		}
		text, _ = g.MarshalText()
		require.NoError(t, again.UnmarshalText(text))
		require.Equal(t, g, again)
		_, grouped := g.Match(key)
		require.True(t, grouped || g.Of(key) == Of(key))
	})
}

func BenchmarkWithoutGroups(b *testing.B) {
	key := []byte("key:000000012345")
	b.Run("Of", func(b *testing.B) {
		for b.Loop() {
			Of(key)
		}
	})
	b.Run("Groups.Of", func(b *testing.B) {
		for b.Loop() {
			(*Groups)(nil).Of(key)
		}
	})
}
