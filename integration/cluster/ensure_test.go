//go:build integration

package cluster

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestEnsureCompletesAnInterruptedCreationThatHasKeys(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	c.StartNodes(6)
	var addrs []string
	for i, slots := range [][2]string{{"0", "5460"}, {"5461", "10922"}, {"10923", "16383"}} {
		c.Nodes[i].Must("CLUSTER", "ADDSLOTSRANGE", slots[0], slots[1])
	}
	for _, n := range c.Nodes {
		n.Must("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(c.Nodes[0].Port))
		addrs = append(addrs, n.Addr())
	}
	owner := c.Nodes[2]
	owner.AwaitReply("OK", "SET", "foo", "bar")

	for _, step := range []struct {
		formed   bool
		replicas int
	}{{formed: true, replicas: 0}, {formed: false, replicas: 3}} { // a cluster that was once complete keeps its roles
		_, err := members.Ensure(t.Context(), session.Options{}, addrs, 1, step.formed)
		require.NoError(t, err)
		require.Equal(t, step.replicas, strings.Count(owner.Do("CLUSTER", "NODES"), "slave"))
		require.Equal(t, "bar", owner.Do("GET", "foo"))
	}
	c.ReplicaOf(owner).AwaitReply("1", "DBSIZE")
}
