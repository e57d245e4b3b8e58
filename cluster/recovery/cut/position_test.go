package cut

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMuchJournalSupersedesAPosition(t *testing.T) {
	at := func(offset int64) Position { return Position{Shards: []*Shard{{Cursor: Cursor{Offset: offset}}}} }
	require.False(t, at(supersedeBytes).Supersedes(at(1)))
	require.True(t, at(supersedeBytes).Supersedes(at(0)))
}
