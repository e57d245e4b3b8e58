package datatypes

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestJSONPopKeepsAnElementThatItCannotReturn(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, directives...).Start()
	element := `"` + strings.Repeat("x", 1<<20) + `"`
	n.Must("JSON.SET", "k", "$", "[["+element+"]]")
	require.Contains(t, n.Do("JSON.ARRPOP", "k", "$[0"+strings.Repeat(",0", 100)+"]"), "reply is too long")
	require.Equal(t, "[1]", n.Must("JSON.ARRLEN", "k", "$[0]"))
	require.Len(t, n.MustReply("JSON.ARRPOP", "k", "$[0]").Elems[0].Str, len(element))
}
