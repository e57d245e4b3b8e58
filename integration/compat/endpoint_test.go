package compat

import (
	"net"
	"strconv"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestThroughEndpoint repeats the comparisons with a standalone Redis through the endpoint of a replica. both recognizes its subtests.
func TestThroughEndpoint(t *testing.T) {
	defer func(all int) { *sequences = all }(*sequences)
	*sequences /= 5
	for name, test := range map[string]func(*testing.T){
		"Scripts": TestScripts, "GeneratedSequences": TestGeneratedSequences,
		"Migrate":        TestMigrate,
		"CommandGetKeys": TestCommandGetKeys,
	} {
		t.Run(name, test)
	}
}

// launchEndpoint starts a cluster of one shard and returns the endpoint of a replica.
func launchEndpoint(t *testing.T) *side {
	c := proc.NewCluster(t, "--save", "", "--appendonly", "no", "--enable-debug-command", "yes", "--cluster-databases", "16")
	c.StartNodes(2)
	port := strconv.Itoa(proc.FreePort(t))
	replica := c.NewNode("--cluster-endpoint-port", port).Start()
	c.Create(2)
	c.AwaitReady()
	return &side{name: "endpoint", addr: net.JoinHostPort(replica.Host, port)}
}
