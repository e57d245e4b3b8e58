//go:build integration

package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestPrepareStopDemotesOnlyAPrimary(t *testing.T) {
	c := proc.NewCluster(t)
	nodes := c.StartNodes(3)
	c.Create(0)
	primary := nodes[0]
	assert.Contains(t, c.ToolFails("prepare-stop", primary.Addr(), "--linger", "0"), "no reachable replica")

	primary.Must("CONFIG", "SET", "repl-diskless-sync-delay", 2)
	replica := c.Join(c.StartNodes(1)[0], primary)
	replica.MustRetry("CLUSTER", "REPLICATE", primary.ID)
	primary.Await("knows its replica, which is still waiting for its first sync", func() bool { return primary.View(replica).Replica() })
	assert.Contains(t, c.Tool("prepare-stop", primary.Addr(), "--linger", "0"), "has replaced")
	c.AwaitReplicating(primary, replica)
	assert.Contains(t, c.Tool("prepare-stop", primary.Addr(), "--linger", "0"), "is not a primary")
	assert.Equal(t, "master", replica.Info("role"))
}
