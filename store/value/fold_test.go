package value

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestEqualFoldIgnoresOnlyTheCaseOfASCIILetters(t *testing.T) {
	for a := range 256 {
		for b := range 256 {
			x, y := []byte{'k', byte(a)}, string([]byte{'K', byte(b)})
			want := a == b || max(a, b) < utf8.RuneSelf && strings.EqualFold(string(x), y)
			require.Equal(t, want, EqualFold(x, y), "%q and %q", x, y)
		}
	}
	require.False(t, EqualFold([]byte("se"), "set"))
}
