package ft

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesCountTowardTheResultSize(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT")
	alias := strings.Repeat("x", MaxRequestBytes/2)
	for i := range MaxResultBytes / len(alias) {
		s.hset(fmt.Sprint(i), "t", "x")
	}
	_, err := s.answer(s.scope(), argv("SEARCH * LIMIT 0 1000 RETURN 3 t AS", alias))
	require.Equal(t, ErrResultSize, err)
}

// FuzzSyntax uses its input as a query in both grammars, as an expression, and as a parameter, which must remain one term.
func FuzzSyntax(f *testing.F) {
	s := newShard(f, "i SCHEMA t TEXT INDEXEMPTY u TEXT g TAG INDEXEMPTY INDEXMISSING n NUMERIC p GEO v VECTOR FLAT 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2")
	s.hset("a", "t", "red meadow", "u", "boats", "g", "a-1,b", "n", "1", "p", "10,50", "v", "ab")
	s.hset("b", "t", "")
	for _, line := range scriptLines(f) {
		command, _, _ := strings.Cut(line, " -> ")
		for _, arg := range argv(command) {
			if strings.ContainsAny(string(arg), `@("%`) {
				f.Add(string(arg))
			}
		}
	}
	f.Add("the")
	f.Fuzz(func(t *testing.T, input string) {
		s.ask(t, "SEARCH", input)
		s.ask(t, "SEARCH", input, "DIALECT", "2", "PARAMS", "4", "q", "ab", "k", "1")
		s.ask(t, "AGGREGATE * APPLY", input, "AS", "x", "GROUPBY", "1", "x", "REDUCE", "TOLIST", "1", "x")
		for _, query := range []string{"@t:$p", "@g:{$p}"} {
			r, err := s.parse(argv("SEARCH "+query+" DIALECT 2 PARAMS 2 p", input))
			require.NoError(t, err)
			require.Equal(t, termNode, r.root.kind)
		}
	})
}
