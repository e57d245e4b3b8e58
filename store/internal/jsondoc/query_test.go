package jsondoc

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachDoesNotStoreMatches(t *testing.T) {
	var builder Builder
	doc, err := builder.Parse([]byte("[["+strings.Repeat("1,", 999)+"2]]"), Float64)
	require.NoError(t, err)
	for text, want := range map[string]int{
		"$[*][*]": 1000, "$..*": 1001, "$[?(@[*])]": 1, "$[?(@[*]>1)]": 1, "$[?(1>@[*])]": 0, "$[?(@[0]<@[*])]": 1, "$[?(@[*]!=2)]": 0,
	} {
		var path Path
		var q Query
		var visits int
		require.NoError(t, path.Compile([]byte(text)))
		allocations := testing.AllocsPerRun(1, func() {
			visits = 0
			_, err = q.Each(doc.Node, &path, func(int, Node) { visits++ })
		})
		require.NoError(t, err)
		require.Equal(t, want, visits, text)
		require.Zero(t, allocations, text)
		require.LessOrEqual(t, cap(q.matches), 1, text)
	}
}
