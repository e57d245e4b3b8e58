package members

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func TestFailoverOfAFailedPrimaryNamesTheModeThatCanWin(t *testing.T) {
	strict := func(inSync string) session.Vitals {
		return session.Vitals{"cluster_consistency": "strict", "in_sync_member": inSync}
	}
	for name, test := range map[string]struct {
		mode           FailoverMode
		named, sibling session.Vitals
		advice         string // empty if the failover is allowed
	}{
		"member":                {Handover, strict("1"), strict("0"), "add --force"},
		"member, forced":        {Force, strict("1"), strict("0"), ""},
		"outsider":              {Handover, strict("0"), strict("0"), "use --takeover, which loses"},
		"outsider, forced":      {Force, strict("0"), strict("0"), "use --takeover, which loses"},
		"outsider, taking over": {Takeover, strict("0"), strict("0"), ""},
		"beside a member":       {Force, strict("0"), strict("1"), "Promote c:1 instead"},
		"loading":               {Force, session.Vitals{"cluster_consistency": "strict", "in_sync_member": "0", "loading": "1"}, strict("0"), ""},
		"async":                 {Force, session.Vitals{"cluster_consistency": "async", "in_sync_member": "0"}, strict("0"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := &session.Observation{Cluster: &session.Cluster{}, Vitals: map[string]session.Vitals{"b": test.named, "c": test.sibling}}
			var err error
			o.Nodes, err = manage.ParseNodes("a a:1@2 master,fail - 0 0 1 disconnected 0-16383\nb b:1@2 slave a 0 0 1 connected\nc c:1@2 slave a 0 0 1 connected\n")
			require.NoError(t, err)
			for id := range o.Vitals {
				own, err := manage.ParseNodes(id + " " + id + ":1@2 myself,slave a 0 0 1 connected\n")
				require.NoError(t, err)
				o.Seen = append(o.Seen, manage.Seen{Want: id, Nodes: own})
			}
			err = checkFailover(o, manage.Find(o.Nodes, "b"), manage.Find(o.Nodes, "a"), test.mode)
			if test.advice == "" {
				require.NoError(t, err)
				return
			}
			refusal, ok := errors.AsType[*session.Error](err)
			require.True(t, ok, "%v", err)
			require.Contains(t, refusal.Advice, test.advice)
		})
	}
}
