package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/manage"
)

func TestARolloutWaitsForSearchIndexes(t *testing.T) {
	r := rollout{members: []manage.Node{{ID: "a"}}, now: &observation{vitals: map[string]vitals{"a": {"search_indexes_building": "1"}}}}
	require.ErrorContains(t, r.healthy(), "is building search indexes")
}
