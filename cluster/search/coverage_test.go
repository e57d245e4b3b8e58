package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// The store shows new key groups before the indexes have learned the new slots of their documents.
func TestShardAwaitsTheEndOfASwitchOfKeyGroups(t *testing.T) {
	keys, err := store.New(store.Options{})
	require.NoError(t, err)
	defer keys.Close()
	digest, waits := keys.Groups().Digest(), 0
	s := &Service{deps: Deps{Store: keys}, cluster: &Cluster{Groups: func() (uint64, bool) {
		waits++
		return digest, true
	}}}

	require.False(t, s.otherGroups(&question{Groups: &digest, cannotWait: true}))
	require.True(t, s.otherGroups(&question{Groups: new(digest + 1), cannotWait: true}))
	require.Zero(t, waits, "an event loop must not wait")

	require.False(t, s.otherGroups(&question{Groups: &digest}))
	require.Equal(t, 1, waits)
}
