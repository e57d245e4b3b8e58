//go:build integration

package oneserver

import (
	"strings"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestEndpointBesideAMemberOfLevel2(t *testing.T) {
	t.Parallel()
	c := &cluster{proc.NewCluster(t), map[*proc.Node]*proc.Node{}}
	for _, program := range []string{proc.Binary(), proc.Binary(), proc.ReleaseOf(t, "0.4.0")} {
		c.Program = program
		c.newNode().Start()
	}
	c.CreateWithRedisCLI(0) // our tool refuses a mix of releases
	c.AwaitReady()
	for i := range c.Nodes {
		ask(t, c.at(i).Dial(), "SUBSCRIBE", "room")
	}
	for i := range c.Nodes {
		for _, key := range []string{"a", "b", "c"} {
			c.at(i).AwaitReply("3", "EVAL", "return redis.call('publish', 'room', 'x')", 1, key)
		}
	}
	c.Await("the refusal", func() bool {
		return strings.Contains(c.Nodes[0].Do("KEYGROUP", "ADD", "celery"), "needs release 0.5.0")
	})
	writeJobs(c.at(0))
	c.Await("the refusal", func() bool {
		return strings.Contains(c.at(0).Do("KEYGROUP", "ADD", "b", "job:"), "needs release 0.5.0")
	})
	requireJobs(t, c.at(2))
}
