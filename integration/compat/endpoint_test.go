//go:build integration

package compat

import (
	"flag"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

var allThroughEndpoint = flag.Bool("endpoint", false, "run every comparison with a standalone server through the endpoint of a replica")

// TestThroughEndpoint is the share of -endpoint that runs by default.
func TestThroughEndpoint(t *testing.T) {
	if *allThroughEndpoint {
		t.Skip("-endpoint runs these tests in full")
	}
	defer func(all int) { *sequences = all }(*sequences)
	*sequences /= 10
	for name, test := range map[string]func(*testing.T){
		"Scripts": TestCommandScripts, "GeneratedSequences": TestGeneratedSequences,
		"Migrate":          TestMigrate,
		"WrappedSequences": TestWrappedSequences, "SequencesNotify": TestSequencesNotify, "DigestsOfValues": TestDigestsOfValues,
		"CommandGetKeys": TestCommandGetKeys,
	} {
		t.Run(name, test)
	}
}

func throughEndpoint(t *testing.T) bool {
	return *allThroughEndpoint || strings.HasPrefix(t.Name(), "TestThroughEndpoint/")
}

// skipThroughEndpoint skips the rest of a test that needs one of the endpoint's documented differences.
func skipThroughEndpoint(t *testing.T, difference string) {
	if throughEndpoint(t) {
		t.Skip("on the endpoint, " + difference)
	}
}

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
func launchEndpoint(t *testing.T, directives ...string) *server {
	c := proc.NewCluster(t, append([]string{"--save", "", "--appendonly", "no", "--enable-debug-command", "yes", "--cluster-databases", "16"}, directives...)...)
	c.StartNodes(2)
	port := proc.FreePort(t)
	c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
	c.Create(2)
	c.AwaitReady()
	return named("endpoint", proc.NewNodeAt(t, port))
}
