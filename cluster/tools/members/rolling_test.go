package members

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func TestARolloutWaitsForSearchIndexes(t *testing.T) {
	r := rollout{members: []nodelist.Node{{ID: "a"}}, now: &session.Observation{Vitals: map[string]session.Vitals{"a": {"search_indexes_building": "1"}}}}
	require.ErrorContains(t, r.healthy(), "is building search indexes")
}
