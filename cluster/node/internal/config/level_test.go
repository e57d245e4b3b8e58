package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/feature"
)

func TestADirectiveIsSharedOnlyAtItsLevel(t *testing.T) {
	c := &Config{byName: map[string]*directive{"old": {}, "new": {level: feature.Floor + 1}}}
	require.Empty(t, c.RefuseSharing("old", feature.Floor))
	require.Contains(t, string(c.RefuseSharing("new", feature.Floor)), "needs a release after "+feature.OldestPeer)
	require.Empty(t, c.RefuseSharing("new", feature.Floor+1))
}
