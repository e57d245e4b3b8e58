package compat

import (
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestThroughEndpoint repeats the comparisons with a standalone Redis through the endpoint of a replica.
func TestThroughEndpoint(t *testing.T) {
	defer func(all int) { *sequences = all }(*sequences)
	*sequences /= 10
	for name, test := range map[string]func(*testing.T){
		"Scripts": TestScripts, "GeneratedSequences": TestGeneratedSequences,
		"Migrate":          TestMigrate,
		"WrappedSequences": TestWrappedSequences, "SequencesNotify": TestSequencesNotify, "DigestsOfValues": TestDigestsOfValues,
		"CommandGetKeys": TestCommandGetKeys,
	} {
		t.Run(name, test)
	}
}

func throughEndpoint(t *testing.T) bool { return strings.HasPrefix(t.Name(), "TestThroughEndpoint/") }

// changesSharedState matches the commands that the endpoint refuses in a transaction with other commands.
var changesSharedState = regexp.MustCompile(`(?i)^(ACL (SETUSER|DELUSER)|FUNCTION (LOAD|DELETE|FLUSH|RESTORE))\b`)

// withoutSharedChanges removes those commands from the transactions of a sequence.
func withoutSharedChanges(seq [][]string) [][]string {
	multi := false
	return slices.DeleteFunc(seq, func(call []string) bool {
		multi = multi || strings.EqualFold(call[0], "MULTI")
		return multi && changesSharedState.MatchString(strings.Join(call, " "))
	})
}

// marker publishes a message that follows the keyspace events so far. On the endpoint, only the primary's messages are ordered with
// its events, so a script publishes it there.
func marker(t *testing.T, channel string) []string {
	if throughEndpoint(t) {
		return []string{"EVAL", "redis.call('PUBLISH', ARGV[1], '')", "0", channel}
	}
	return []string{"PUBLISH", channel, ""}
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
