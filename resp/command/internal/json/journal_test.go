package json_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/session"
)

func TestJournalOfManyMatchesIsBounded(t *testing.T) {
	const all = "$[?@ + 0 > 0]"
	b := commandtest.New(t, setup(nil)...)
	c, long := b.Client(0), strings.Repeat(" ", 60_000)
	document := "[" + strings.Repeat("1,", 2500) + "1]"
	for _, argv := range [][]string{
		{"JSON.NUMINCRBY", "k", all, "1" + long},
		{"JSON.DEL", long, all},
		{"JSON.CLEAR", long, all},
		{"JSON.SET", long, all, "2"},
		{"JSON.MSET", long, all, "2"},
	} {
		c.Do("JSON.SET", argv[1], "$", document)
		require.Contains(t, c.Do(argv...).Reply.Text(), "too large to replicate", argv[0])
		require.Equal(t, document, c.Do("JSON.GET", argv[1]).Reply.Text(), argv[0])
	}
	require.Len(t, b.Client(session.Primary).Do("JSON.SET", long, all, "2").Effects, 1)
	require.Len(t, c.Do("JSON.NUMINCRBY", long, "$[*]", "9223372036854775807").Effects, 1)
}

func TestJournalOfRelease030KeepsItsMeaning(t *testing.T) {
	for _, tc := range []struct {
		before, after string
		argv          []string
	}{
		{"[9223372036854775808]", "[9.223372036854776e18]", []string{"JSON.NUMINCRBY", "k", "$[0]", "1"}},
		{"[1]", "[9.223372036854776e18]", []string{"JSON.NUMMULTBY", "k", "$[0]", "9223372036854775809"}},
		{`[1,{"size":2}]`, "[1]", []string{"JSON.DEL", "k", "$[?(@ size > 1)]"}},
		{`[1,{"in":[0,0]}]`, "[1]", []string{"JSON.DEL", "k", "$[?(@ in [1])]"}},
	} {
		for _, source := range []session.Flags{session.Primary, session.InReplay} {
			c := commandtest.New(t, setup(nil)...).Client(source)
			c.Do("JSON.SET", "k", "$", tc.before)
			c.Do(tc.argv...)
			require.Equal(t, tc.after, c.Do("JSON.GET", "k").Reply.Text(), tc.argv)
		}
	}
}
