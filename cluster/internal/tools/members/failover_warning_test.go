package members

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/manage"
)

func TestWarningAboutAStaleReplica(t *testing.T) {
	nodes := []manage.Node{
		{ID: "named", Primary: "primary", Host: "127.0.0.1", Port: 7001},
		{ID: "sibling", Primary: "primary", Host: "127.0.0.1", Port: 7002},
		{ID: "unrelated", Primary: "another", Host: "127.0.0.1", Port: 7003},
	}
	for _, c := range []struct {
		mode                              FailoverMode
		consistency, named, sibling, want string
	}{
		{Force, "strict", "0", "0", "use --takeover only if"},
		{Force, "strict", "0", "1", "127.0.0.1:7002; promote that replica instead"},
		{Takeover, "strict", "0", "1", "127.0.0.1:7002; promote that replica instead"},
		{Force, "async", "0", "1", "127.0.0.1:7002; promote that replica instead"},
		{Force, "async", "0", "0", ""},
		{Force, "strict", "1", "1", ""},
		{Takeover, "strict", "0", "0", ""},
		{Handover, "strict", "0", "1", ""},
	} {
		o := &session.Observation{Cluster: &session.Cluster{Nodes: nodes}, Vitals: map[string]session.Vitals{
			"named":     {"in_sync_member": c.named, "cluster-consistency": c.consistency},
			"sibling":   {"in_sync_member": c.sibling},
			"unrelated": {"in_sync_member": "1"},
		}}
		warning := staleReplicaWarning(o, &nodes[0], c.mode)
		require.Equal(t, c.want == "", warning == "", "%v", c)
		assert.Contains(t, warning, c.want, "%v", c)
	}
}
