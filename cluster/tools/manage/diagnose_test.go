package manage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// viewsWithout returns the views of primaries a, b and c, and of b's replica r. The nodes named in
// dead are unreachable, and the others report status.
func viewsWithout(t *testing.T, dead string, status Status) (seen []Seen) {
	for i, id := range []string{"a", "b", "c", "r"} {
		s := Seen{Addr: id + ":1", Want: id, Err: "timed out"}
		if !strings.Contains(dead, id) {
			nodes, err := ParseNodes("a a:1@2 master - 0 0 1 connected 0-99\nb b:1@2 master - 0 0 1 connected 100-199\n" +
				"c c:1@2 master - 0 0 1 connected 200-16383\nr r:1@2 slave b 0 0 1 connected\n")
			require.NoError(t, err)
			nodes[i].Flags = append(nodes[i].Flags, "myself")
			for _, d := range dead {
				n := Find(nodes, string(d))
				n.Flags = append(n.Flags, "fail?")
			}
			s.Err, s.Nodes, s.Status = "", nodes, status
		}
		seen = append(seen, s)
	}
	return seen
}

func TestDiagnose(t *testing.T) {
	for _, c := range []struct{ dead, info, finding, advice string }{
		{"", "cluster_state=fail", "a:1 reports the cluster as down", "bus ports"},
		{"", "cluster_serving=0 cluster_not_serving_reason=lease", "a:1 is not serving its slots: lease", "bus ports"},
		{"", "cluster_state=fail cluster_voters=a,x", "missing voters: x (no longer a member)", "logs"},
		{"bc", "cluster_protocol=2 cluster_quorum=lost cluster_voters=a,b,c", "missing voters: b:1 (b), c:1 (c)", "sextant cluster fix a:1"},
		{"r", "", "r:1 is unreachable", "del-node a:1 r"},
		{"b", "", "b:1 is unreachable", "TAKEOVER to r:1"},
		{"c", "cluster_protocol=2", "c:1 is unreachable", "Start c:1: no running node serves slots 200-16383"},
		{"c", "", "c:1 is unreachable", "from a backup"},
	} {
		info := map[string]string{"cluster_voter_set_version": "1"}
		for field := range strings.FieldsSeq(c.info) {
			name, value, _ := strings.Cut(field, "=")
			info[name] = value
		}
		r := Diagnose(viewsWithout(t, c.dead, ParseStatus(info)))
		assert.False(t, r.OK(), c)
		assert.Contains(t, fmt.Sprint(r.Problems, r.Warnings), c.finding)
		assert.Contains(t, fmt.Sprint(r.Advice), c.advice)
	}

	seen := viewsWithout(t, "", Status{})
	seen[3].Status = Status{NotServing: "replica", PersistError: "MISCONF"}
	assert.True(t, Diagnose(seen).OK(), "a replica serves no writes")
	seen[1].Status.PersistError = "MISCONF"
	assert.Equal(t, []string{"b:1 refuses writes: MISCONF"}, Diagnose(seen).Problems)
}

func TestNoAdviceGivesUpDataThatFilesMayHold(t *testing.T) {
	for want, status := range map[string]Status{
		"Start b:1": {}, "Wait until b:1": {Loading: true}, "check-aof": {Loading: true, Damaged: true},
	} {
		seen := viewsWithout(t, "br", Status{Protocol: 2})
		seen[1].Status = status
		advice := Diagnose(seen).Advice
		require.Len(t, advice, 2)
		assert.Contains(t, advice[0], want)
		assert.Contains(t, advice[1], "Start r:1")
		assert.NotRegexp(t, "del-node|drop-slots", fmt.Sprint(advice))
	}
}

func TestRecoverOnlyWhenAllSurvivorsAgree(t *testing.T) {
	lost := Status{Protocol: 2, QuorumLost: true, Voters: []string{"a", "b", "c", "r"}}
	seen := viewsWithout(t, "bc", lost)
	nodes := seen[0].Nodes
	r := Recover(seen, nodes)
	require.NotNil(t, r)
	assert.Equal(t, []*nodelist.Node{&nodes[1], &nodes[2]}, r.Gone)
	assert.Equal(t, []*nodelist.Node{&nodes[1]}, r.Failovers)
	assert.Equal(t, "200-16383", r.LostSlots.String())

	for name, change := range map[string]func(*Seen){
		"it has a quorum":                    func(s *Seen) { s.Status.QuorumLost = false },
		"it reaches a node that we cannot":   func(s *Seen) { s.Nodes[2].Flags = []string{"master"} },
		"it cannot reach a node that we can": func(s *Seen) { s.Status.MissingVoters = []string{"a"} },
	} {
		seen := viewsWithout(t, "bc", lost)
		change(&seen[3])
		assert.Nil(t, Recover(seen, nodes), name)
	}
}

func TestReadyWaitsUntilAFailoverWouldWork(t *testing.T) {
	seen := viewsWithout(t, "", Status{})
	alone, replicated := seen[0].Nodes, seen[1].Nodes
	assert.Error(t, Status{Protocol: 1, InSync: 1}.Ready(replicated))
	assert.Error(t, Status{Protocol: 2, InSync: 2, Reconfiguring: true}.Ready(replicated))
	assert.NoError(t, Status{Protocol: 1, InSync: 2}.Ready(replicated))
	assert.NoError(t, Status{Protocol: 1, InSync: 1}.Ready(alone))
	assert.NoError(t, Status{}.Ready(replicated), "Redis does not report in-sync copies")
}

func TestNoAdviceStartsANodeThatRunsOrHasLostItsAddress(t *testing.T) {
	hung := viewsWithout(t, "b", ParseStatus(map[string]string{"cluster_stalled_disks": "b"}))
	assert.Regexp(t, "^Check the volume", Diagnose(hung).Advice[0])

	replaced := viewsWithout(t, "r", Status{Protocol: 2})
	stranger, err := ParseNodes("x r:1@2 myself,master - 0 0 0 connected\n")
	require.NoError(t, err)
	replaced[3].Err, replaced[3].Nodes = "", stranger
	advice := fmt.Sprint(Diagnose(replaced).Advice)
	assert.Contains(t, advice, "Another node (x) answers at r:1")
	assert.Contains(t, advice, "del-node a:1 r")
	assert.NotContains(t, advice, "Start r:1")
}
