package session

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnotherCommandDiscardsPrefetchedReplies(t *testing.T) {
	r := &Remote{prefetched: []prefetched{{argv: []string{"A"}}, {argv: []string{"B"}}, {argv: []string{"C"}}}}
	for _, name := range []string{"A", "C", "B"} {
		_, ok := r.takePrefetched([][]string{{name}})
		require.Equal(t, name == "A", ok, name)
	}
}
