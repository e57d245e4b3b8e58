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

	replica := c.Replicate(c.Join(c.StartNodes(1)[0], primary), primary)
	c.AwaitReady()
	assert.Contains(t, c.Tool("prepare-stop", primary.Addr(), "--linger", "0"), "has replaced")
	c.AwaitReplicating(primary, replica)
	assert.Contains(t, c.Tool("prepare-stop", primary.Addr(), "--linger", "0"), "is not a primary")
	assert.Equal(t, "master", replica.Info("role"))
}
