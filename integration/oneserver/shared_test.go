//go:build integration

package oneserver

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func library(name string, result int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function{function_name='%[1]s', callback=function() return %d end, flags={'no-writes'}}", name, result)
}

// firstLogin launches a node and returns its first answer to AUTH that is not a reason to try again.
func firstLogin(n *proc.Node, port *proc.Node, user, password string) (reply string) {
	n.Launch()
	n.Await("a login", func() bool {
		reply = port.Do("AUTH", user, password)
		return reply == "OK" || strings.HasPrefix(reply, "-WRONGPASS")
	})
	return reply
}

func TestSharedStateReachesEveryNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--appendonly", "yes")
	down := c.Nodes[2]
	requireState := func(n *proc.Node) {
		t.Helper()
		require.Equal(t, "OK", n.Do("AUTH", "app", "secret"))
		require.Equal(t, "[app default]", n.Do("ACL", "USERS"))
		require.Equal(t, "[maxmemory-policy allkeys-lru]", n.Do("CONFIG", "GET", "maxmemory-policy"))
		require.Equal(t, "2", n.MustRetry("FCALL_RO", "kept", 0))
		require.Contains(t, n.Do("FCALL_RO", "dropped", 0), "Function not found")
	}

	c.at(0).Must("ACL", "SETUSER", "former", "on", ">old", "+@all")
	c.at(1).Must("FUNCTION", "LOAD", library("kept", 1))
	c.at(2).Must("FUNCTION", "LOAD", library("dropped", 1))
	require.Equal(t, "-ERR Library 'kept' already exists", c.at(0).Do("FUNCTION", "LOAD", library("kept", 1)))
	require.Contains(t, c.at(0).Do("ACL", "SETUSER", "app", "bad"), "Syntax error")
	require.Equal(t, "OK", down.Do("AUTH", "former", "old"))

	revoked := c.at(0).Dial()
	for _, argv := range [][]string{{"AUTH", "former", "old"}, {"MULTI"}, {"ACL", "SETUSER", "backdoor", "on", "nopass", "+@all"}} {
		reply, err := revoked.Do(argv...)
		require.NoError(t, err)
		require.NoError(t, reply.Err())
	}
	c.at(0).Must("ACL", "SETUSER", "former", "-acl")
	reply, err := revoked.Do("EXEC")
	require.NoError(t, err)
	require.ErrorContains(t, reply.Err(), "NOPERM")

	c.Kill(down)
	require.Equal(t, "1", c.at(0).Do("ACL", "DELUSER", "former"))
	replies := c.at(1).Send([]string{"MULTI"}, []string{"ACL", "SETUSER", "app", "on", ">secret", "+get"},
		[]string{"CONFIG", "SET", "maxmemory-policy", "allkeys-lru"}, []string{"FUNCTION", "DELETE", "dropped"},
		[]string{"FUNCTION", "LOAD", "REPLACE", library("kept", 2)}, []string{"EXEC"})
	require.Equal(t, "[OK OK OK kept]", proc.Text(replies[5]))

	// Without a quorum, the node that was down admits only the administrators of its own configuration.
	c.Kill(c.Nodes[0], c.Nodes[1])
	down.Start()
	require.Regexp(t, "^-LOADING", down.Do("AUTH", "former", "old"))
	require.Regexp(t, "^-LOADING", c.at(2).Do("PING"))
	require.Regexp(t, "^-LOADING", c.at(2).Do("RPUSH", "list", 1, 2, 3, 4, 5, 6, 7, 8, 9), "longer than a client may send before AUTH")
	c.Kill(down)

	c.Nodes[0].Launch()
	require.Regexp(t, "^-WRONGPASS", firstLogin(down, c.at(2), "former", "old"))
	c.Nodes[1].Start()
	clustertest.AwaitSettled(c.Cluster)
	for _, n := range c.Nodes {
		requireState(n)
	}

	newcomer := c.newNode().Start()
	early := c.endpoints[newcomer].Dial()
	_, err = early.Do("PING")
	require.NoError(t, err)
	c.at(0).Must("ACL", "SETUSER", "default", "-keys")
	c.Join(newcomer, c.Nodes[0])
	newcomer.Await("the early client is disconnected", func() bool {
		_, err := early.Do("PING")
		return err != nil
	})
	requireState(newcomer)
}

func TestJoiningNodeDoesNotForwardForEarlyLogins(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "15000")
	c.at(0).Must("ACL", "SETUSER", "app", "on", ">current", "~*", "+@all")
	c.at(0).Must("SET", "{06S}", "secret")
	newcomer := c.newNode().Start()
	newcomer.Must("ACL", "SETUSER", "app", "on", ">revoked", "~*", "+@all")
	newcomer.Must("CONFIG", "SET", "cluster-endpoint-retry-timeout", 100)
	operator, early := newcomer.Dial(), c.endpoints[newcomer].Dial()
	require.Equal(t, "OK", ask(t, early, "AUTH", "app", "revoked"))

	// Node 0 serves until its lease ends, but the new node finds no quorum.
	c.Kill(c.Nodes[1], c.Nodes[2])
	require.Equal(t, "OK", ask(t, operator, "CLUSTER", "MEET", c.Nodes[0].Host, c.Nodes[0].Port))
	newcomer.Await("knows the slots", func() bool {
		return proc.Field(ask(t, operator, "CLUSTER", "INFO"), "cluster_slots_assigned") == "16384"
	})
	require.Regexp(t, "^-CLUSTERDOWN", ask(t, early, "GET", "{06S}"))
}

func TestChangesContinueAfterTheOnlyVoterLeaves(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000")
	require.Contains(t, c.at(0).Do("ACL", "SETUSER", "app", "bad"), "Syntax error") // records the voters in an empty state
	for i, leave := range []func(*proc.Node){
		func(n *proc.Node) { n.Must("CLUSTER", "RESET", "HARD") },
		func(n *proc.Node) { n.Stop() },
	} {
		voter := c.Nodes[3+i]
		voter.MustRetry("CLUSTER", "VOTERS", voter.ID)
		leave(voter)
		require.Equal(t, "OK", c.at(0).Do("ACL", "SETUSER", "app", fmt.Sprintf("~%d:*", i)))
	}
}

func testConcurrentChangesAreAllKept(t *testing.T, c *cluster) {
	before := c.Nodes[0].Number("shared_state_version")
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			for k := range 5 {
				assert.Equal(t, "OK", c.at(i%3).Do("ACL", "SETUSER", "app", fmt.Sprintf("~%d:%d:*", i, k)))
			}
		})
	}
	wg.Wait()
	for _, n := range c.Nodes {
		n.AwaitInfo("shared_state_version", fmt.Sprint(before+30))
		rules := n.Must("ACL", "GETUSER", "app")
		for i := range 30 {
			require.Contains(t, rules, fmt.Sprintf("~%d:%d:*", i/5, i%5))
		}
	}
}

func TestSharedStateOverridesLocalState(t *testing.T) {
	t.Parallel()
	c := &cluster{proc.NewCluster(t, "--aclfile", "users.acl", "--maxmemory-samples", "7"), map[*proc.Node]*proc.Node{}}
	n := c.newNode()
	n.WriteFile("users.acl", "user local on >file +ping\nuser both on >file +ping\nuser gone on >file\n")
	n.Start().Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	clustertest.AwaitSettled(c.Cluster)
	entry, samples := c.at(0), func() string { return n.Reply("CONFIG", "GET", "maxmemory-samples").Texts()[1] }

	entry.Must("ACL", "SETUSER", "both", "resetpass", ">shared")
	entry.Must("ACL", "DELUSER", "gone")
	entry.Must("CONFIG", "SET", "maxmemory-samples", 9)
	entry.Must("CONFIG", "SET", "availability-zone", "here")
	require.Contains(t, entry.Do("CONFIG", "SET", "availability-zone", "there", "hz", 20), "cannot combine")
	require.Contains(t, entry.Do("CONFIG", "SET", "maxmemory-samples", "x"), "CONFIG SET failed")
	require.Equal(t, "OK", entry.Do("ACL", "DRYRUN", "both", "PING"), "the change starts from the local rules")

	n.Must("CONFIG", "SET", "maxmemory-samples", 3)
	entry.Must("CONFIG", "SET", "hz", 20)
	require.Equal(t, "3", samples(), "a local change outlasts changes to other items")

	for _, reload := range []func(){func() { n.Must("ACL", "LOAD") }, n.Restart} {
		reload()
		require.Equal(t, "[both default local]", n.Do("ACL", "USERS"))
		require.Equal(t, "OK", n.Do("AUTH", "both", "shared"))
	}
	require.Equal(t, "9", samples())
	require.Equal(t, "[availability-zone ]", n.Do("CONFIG", "GET", "availability-zone"))

	require.Equal(t, "1", entry.Do("SHAREDSTATE", "RELEASE", "USER", "both"))
	require.Equal(t, "1", n.Do("SHAREDSTATE", "RELEASE", "SETTING", "maxmemory-samples"))
	require.Equal(t, "OK", n.Do("AUTH", "both", "file"))
	require.Equal(t, "7", samples())
	require.Equal(t, "[[kind setting name hz version 4 deleted 0] [kind user name gone version 2 deleted 1]]", n.Do("SHAREDSTATE", "LIST"))

	others := make([]string, 5000)
	for i := range others {
		others[i] = fmt.Sprint("other", i)
	}
	entry.Must("ACL", "DELUSER", others)
	require.NotContains(t, n.Do("SHAREDSTATE", "LIST"), "gone")
	for _, reload := range []func(){func() {}, func() { n.Must("ACL", "LOAD") }, n.Restart} {
		reload()
		require.Equal(t, "[both default local]", n.Do("ACL", "USERS"), "an old deletion still hides the user of the file")
	}
	require.Equal(t, "1", n.MustRetry("SHAREDSTATE", "RELEASE", "USER", "gone"))
	require.Equal(t, "[both default gone local]", n.Do("ACL", "USERS"))

	n.MustRetry("FUNCTION", "LOAD", library("own", 1))
	entry.Must("FUNCTION", "FLUSH")
	require.Equal(t, "[]", n.Do("FUNCTION", "LIST"))

	entry.Must("CONFIG", "SET", "requirepass", "new")
	n.Client = client.Options{Password: "new"}
	n.Restart()
	require.Regexp(t, "^-NOAUTH", entry.Do("PING"))
}

func TestRevocationOnTheClientPortLasts(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "1000")
	n, other := c.Nodes[0], c.Nodes[1]
	for _, user := range []string{"deleted", "rotated", "self", "late"} {
		c.at(0).Must("ACL", "SETUSER", user, "on", ">old", "+@all")
	}
	c.at(0).Must("CONFIG", "SET", "masterauth", "old", "hz", 20)
	n.Must("ACL", "SETUSER", "own")

	require.Equal(t, "2", n.Do("ACL", "DELUSER", "deleted", "own", "absent"))
	for _, each := range c.Nodes {
		each.Must("ACL", "SETUSER", "rotated", "<old", ">new")
	}
	require.Contains(t, other.Do("ACL", "SETUSER", "rotated", "<mistyped"), "does not exist")
	n.Must("CONFIG", "SET", "masterauth", "new", "hz", 30)
	require.Contains(t, n.Do("CONFIG", "SET", "masterauth", "unused", "hz", "x"), "CONFIG SET failed")
	require.Contains(t, n.Do("ACL", "SETUSER", "rotated", "off", "bad"), "Syntax error")
	replies := n.Send([]string{"MULTI"}, []string{"ACL", "DELUSER", "rotated"}, []string{"EXEC"})
	require.Contains(t, proc.Text(replies[2]), "in a transaction")
	self := n.Dial()
	require.Equal(t, "OK", ask(t, self, "AUTH", "self", "old"))
	_, _ = self.Do("ACL", "DELUSER", "self") // the node closes the connection
	other.Await("the deletion", func() bool { return !strings.Contains(other.Do("ACL", "USERS"), "self") })
	require.NotContains(t, n.Do("SHAREDSTATE", "LIST"), "own")
	require.Equal(t, "[hz 20]", other.Do("CONFIG", "GET", "hz"), "other settings change on one node")

	admin := n.Dial()
	c.Kill(c.Nodes[1], c.Nodes[2])
	require.Contains(t, ask(t, admin, "ACL", "SETUSER", "late", "<old"), "in effect on this node, but will not last")
	require.Regexp(t, "^-WRONGPASS", ask(t, admin, "AUTH", "late", "old"))
	c.Nodes[1].Launch()
	c.Nodes[2].Start()
	clustertest.AwaitSettled(c.Cluster)
	require.Equal(t, "OK", n.Do("ACL", "SETUSER", "late", "<old"), "the command can be repeated")

	c.at(0).Must("ACL", "SETUSER", "default", ">old")
	require.Equal(t, "OK", ask(t, admin, "CONFIG", "SET", "requirepass", "new"))
	for _, n := range c.Nodes {
		n.Client = client.Options{Password: "new"}
	}
	for _, n := range []*proc.Node{n, other} {
		n.Restart()
		require.Equal(t, "OK", n.MustRetry("AUTH", "rotated", "new"))
		for _, user := range []string{"default", "deleted", "rotated", "self", "late"} {
			require.Regexp(t, "^-WRONGPASS", n.Do("AUTH", user, "old"), user)
		}
		require.Equal(t, "[masterauth new]", n.Do("CONFIG", "GET", "masterauth"))
	}
}

func TestACLLoadReportsEditsOfSharedUsers(t *testing.T) {
	t.Parallel()
	c := &cluster{proc.NewCluster(t, "--aclfile", "users.acl"), map[*proc.Node]*proc.Node{}}
	n := c.newNode()
	const both = "user both on >file\n"
	n.WriteFile("users.acl", both+"user local on >file +ping\n")
	n.Start().Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	clustertest.AwaitSettled(c.Cluster)
	load := func(text string) string {
		n.WriteFile("users.acl", text)
		return n.Do("ACL", "LOAD")
	}
	warns := func() bool { return strings.Contains(n.Must("INFO", "health"), "reload-failed") }
	c.at(0).Must("ACL", "SETUSER", "both", "+ping")
	c.at(0).Must("ACL", "SETUSER", "unsaved")
	local := n.Dial()
	require.Equal(t, "OK", ask(t, local, "AUTH", "local", "file"))

	for range 2 {
		require.Contains(t, load("user added\n"), "shared user (both)")
	}
	require.Equal(t, "[added both default unsaved]", n.Do("ACL", "USERS"))
	_, err := local.Do("PING")
	require.Error(t, err, "the removed user is disconnected")
	n.Await("the warning", warns)
	require.Equal(t, "OK", load(both), "the edit is undone")
	n.Await("the end of the warning", func() bool { return !warns() })

	require.Contains(t, load("user both off\n"), "shared user (both)")
	n.Must("ACL", "SETUSER", "both", "off")
	require.Equal(t, "OK", n.Do("ACL", "LOAD"), "a command has made the change")

	n.Must("ACL", "SAVE")
	require.Equal(t, "OK", n.Do("ACL", "LOAD"))
	n.Must("ACL", "SAVE")
	require.Contains(t, load(""), "shared user (both, unsaved)")
	n.Must("ACL", "SAVE")
	n.Must("ACL", "DELUSER", "both", "unsaved")
	require.Equal(t, "OK", load(""), "the file agrees with the shared state")
}

func TestSharedStateOutlivesItsOnlyVoter(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000")
	voter := c.ReplicaOf(c.Nodes[0])
	c.Nodes[0].Must("CLUSTER", "VOTERS", voter.ID)
	c.AwaitAll("the pinned voter", func(n *proc.Node) bool { return n.Do("CLUSTER", "VOTERS") == "["+voter.ID+"]" })
	c.at(0).Must("ACL", "SETUSER", "before")
	c.Stop(voter)
	c.at(1).Must("ACL", "SETUSER", "later")
	require.Equal(t, "[before default later]", c.at(1).Do("ACL", "USERS"))
}

func TestChangesWaitUntilTheClusterHasFormed(t *testing.T) {
	t.Parallel()
	c := &cluster{proc.NewCluster(t, "--cluster-endpoint-retry-timeout", "600000"), map[*proc.Node]*proc.Node{}}
	var conns []*client.Client
	for _, change := range [][]string{
		{"FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)"},
		{"FT.CREATE", "notes", "SCHEMA", "body", "TEXT"},
		{"ACL", "SETUSER", "app"},
	} {
		n := c.newNode().Start()
		conn := c.endpoints[n].Dial()
		require.NoError(t, conn.Send(change...))
		require.NoError(t, conn.Flush())
		n.Await("delays the change", func() bool { return n.Number("endpoint_retries") > 0 })
		conns = append(conns, conn)
	}
	c.Create(0)
	for _, conn := range conns {
		reply, err := conn.Receive()
		require.NoError(t, err)
		require.NoError(t, reply.Err())
	}
}
