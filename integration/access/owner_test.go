package access

import (
	"cmp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// reachingOtherShards are requests of node 0's endpoint that use the other nodes. Node 0 owns the key b, node 1 c, and node 2 a.
var reachingOtherShards = []string{
	"GET a", "SET c changed", "MGET a c", "MSET a changed b changed c changed", "RENAME a c", "BLPOP {a}list 0.01",
	"EVAL return(redis.call('get',KEYS[1])) 1 a", "MULTI; DEL a; DEL c; EXEC", "SCAN 0 COUNT 1000", "KEYS *", "FLUSHALL",
	"FT.SEARCH docs private", "FT.AGGREGATE docs * LOAD *", "FT.TAGVALS docs tag", "FT.DROPINDEX docs DD", "FT.DROPINDEX docs",
	"ACL SETUSER stranger on >x ~* +@all", "CONFIG SET requirepass x", "SHAREDSTATE LOAD APPLY setting requirepass x",
	"KEYGROUP ADD group prefix:", "FT.CREATE other SCHEMA text TEXT",
}

// sharedChanges change the shared state through node 0's client port.
var sharedChanges = []string{
	"FT.CREATE other SCHEMA text TEXT", "FT.ALTER docs SCHEMA ADD more TEXT", "FT.ALIASADD alias docs", "FT.ALIASUPDATE alias docs",
	"FT.ALIASDEL alias", "FT._RESTORE [] FLUSH", "FT.DROPINDEX docs", "FT.DROPINDEX docs DD", "FT.DROP docs KEEPDOCS",
	"KEYGROUP ADD group prefix:", "KEYGROUP DEL group", "SHAREDSTATE RELEASE USER ops", "SHAREDSTATE LOAD APPLY setting requirepass x",
	"CLUSTER ARCHIVE REGISTER archive", "CLUSTER ARCHIVE UNREGISTER archive", "CLUSTER STANDBY ROLE {}", "CLUSTER STANDBY INDEXES {} []",
}

// shards is a cluster of three primaries with data. The test logs in as ops.
type shards struct {
	*proc.Cluster
	endpoint *proc.Node // of node 0; its client sends no password
}

func newCluster(t *testing.T) *proc.Cluster {
	c := proc.NewCluster(t, "--save", "", "--appendonly", "yes", "--user", "ops", "on", ">ops", "~*", "&*", "+@all")
	c.Client.Username, c.Client.Password = "ops", "ops"
	return c
}

// anonymous sends a command to the client port of n, without a password.
func anonymous(n *proc.Node, line string) string {
	return proc.Text(proc.Send(n.Addr(), client.Options{}, strings.Fields(line))[0])
}

func startShards(t *testing.T) shards {
	c := newCluster(t)
	s := shards{c, proc.NewNodeAt(t, proc.FreePort(t))}
	c.NewNode("--cluster-endpoint-port", strconv.Itoa(s.endpoint.Port)).Start()
	c.StartNodes(2)
	c.Create(0)
	c.AwaitReady()
	s.endpoint.AwaitReply("OK", "FT.CREATE", "docs", "PREFIX", 1, "{a}doc", "SCHEMA", "text", "TEXT", "tag", "TAG")
	s.endpoint.Must("MSET", "a", "private", "b", "own", "c", "private")
	s.endpoint.Must("HSET", "{a}doc", "text", "private", "tag", "private")
	s.endpoint.AwaitReply("[1 {a}doc]", "FT.SEARCH", "docs", "private", "NOCONTENT")
	return s
}

func (s shards) onOwners(line string) {
	for _, n := range s.Nodes[1:] {
		n.Must(strings.Fields(line))
	}
}

// requireRefused checks that node 0's anonymous clients get the error code for all other shards and for the shared state, and have
// changed nothing there.
func (s shards) requireRefused(code string) {
	t := s.T
	for _, request := range reachingOtherShards {
		var commands [][]string
		for line := range strings.SplitSeq(request, ";") {
			commands = append(commands, strings.Fields(line))
		}
		replies := s.endpoint.Send(commands...)
		assert.Regexp(t, "^-.*"+code, proc.Text(replies[len(replies)-1]), request)
	}
	for _, request := range sharedChanges {
		assert.Regexp(t, "^-.*"+code, anonymous(s.Nodes[0], request), request)
	}
	require.Equal(t, "[]", s.Nodes[2].Do("KEYGROUP", "LIST"))
	require.Equal(t, "private", s.Nodes[1].Do("GET", "c"))
	require.Equal(t, "private", s.Nodes[2].Do("GET", "a"))
	require.Equal(t, "1", s.Nodes[2].Do("EXISTS", "{a}doc"))
	require.Equal(t, "[docs]", s.Nodes[2].Do("FT._LIST"))
	require.NotRegexp(t, "stranger|requirepass", s.Nodes[2].Do("SHAREDSTATE", "LIST"))
}

func TestTheOwnersRulesApplyToEachRequest(t *testing.T) {
	t.Parallel()
	s := startShards(t)
	s.Nodes[0].Must("CONFIG", "SET", "masteruser", "ops", "masterauth", "ops") // the owners accept the links in any case
	for _, c := range []struct{ rules, code string }{
		{">password", "NOAUTH"},
		{"off", "NOPERM"},
		{"-@all", "NOPERM"},
	} {
		s.onOwners("ACL SETUSER default " + c.rules)
		s.requireRefused(c.code)
		s.onOwners("ACL SETUSER default on nopass +@all")
	}

	s.onOwners("ACL SETUSER default resetkeys ~b")
	require.Regexp(t, "^-NOPERM", s.endpoint.Do("FT.SEARCH", "docs", "private"))
	s.onOwners("ACL SETUSER default %R~*")
	require.Equal(t, "[1 {a}doc]", s.endpoint.Do("FT.SEARCH", "docs", "private", "NOCONTENT"))
	require.Regexp(t, "^-NOPERM", s.endpoint.Do("FT.DROPINDEX", "docs", "DD"))
}

func TestTheOwnersAdmitARestrictedUser(t *testing.T) {
	t.Parallel()
	s := startShards(t)
	s.onOwners("ACL SETUSER default -@all +scan +ft.aliasadd +acl|setuser")

	var keys []string
	for cursor := ""; cursor != "0"; {
		page := s.endpoint.MustReply("SCAN", cmp.Or(cursor, "0"), "COUNT", 1000)
		cursor = page.Elems[0].Text()
		for _, key := range page.Elems[1].Elems {
			keys = append(keys, key.Text())
		}
	}
	require.ElementsMatch(t, []string{"a", "b", "c", "{a}doc"}, keys)
	require.Equal(t, "OK", anonymous(s.Nodes[0], "FT.ALIASADD alias docs"))
	require.Equal(t, "OK", s.endpoint.Do("ACL", "SETUSER", "app"))
	s.Nodes[2].Await("the shared user", func() bool { return strings.Contains(s.Nodes[2].Do("ACL", "USERS"), "app") })
	require.Regexp(t, "^-NOPERM", s.endpoint.Do("ACL", "DELUSER", "app"))
}

func TestAChangeOfTheShapeNeedsApproval(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for range 3 {
		c.NewNode()
	}
	c.Directives = proc.Words(c.Directives, "--cluster-seeds", c.Addrs(), "--cluster-shards", 3, "--cluster-replicas", 0)
	c.Start(c.Nodes...)
	c.AwaitReady()
	entry := c.Nodes[0]
	entry.Await("an approved change", func() bool { return anonymous(entry, "CLUSTER SHAPE PAUSE") == "OK" })
	for _, n := range c.Nodes[1:] {
		n.Must("CONFIG", "SET", "requirepass", "password")
	}
	for _, action := range []string{"RESUME", "SET 9 2 0 0 0", "LEAVING 60"} {
		assert.Regexp(t, "^-.*NOAUTH", anonymous(entry, "CLUSTER SHAPE "+action), action)
	}
}

func TestAMemberWithoutItsPasswordServesNoOtherShard(t *testing.T) {
	t.Parallel()
	s := startShards(t)
	entry, base := s.Nodes[0], s.Nodes[0].Directives
	restart := func(directives ...string) {
		entry.Directives = proc.Words(base, directives)
		entry.Restart()
		s.AwaitReady()
		s.endpoint.AwaitReply("own", "GET", "b")
		s.endpoint.Await("the refusal", func() bool { return !strings.HasPrefix(s.endpoint.Do("GET", "a"), "-CLUSTERDOWN") })
	}
	for _, n := range s.Nodes {
		n.Must("CONFIG", "SET", "requirepass", "password")
	}
	s.endpoint.Client.Password = "password"
	s.endpoint.Must("MSET", "a", "private", "c", "private")
	s.endpoint.Client.Password = ""

	restart()
	s.requireRefused("NOAUTH")
	require.Contains(t, s.endpoint.Do("GET", "a"), "cannot open a link", "the owner gives no ticket")

	require.Equal(t, "OK", anonymous(entry, "CONFIG SET cluster-node-timeout 2000 bind-source-addr 192.0.2.1")) // not an address of this machine
	s.endpoint.Await("no owner answers", func() bool {
		reply := s.endpoint.Do("ACL", "SETUSER", "stranger")
		require.NotEqual(t, "OK", reply)
		return strings.HasPrefix(reply, "-CLUSTERDOWN no quorum")
	})
	require.Equal(t, "OK", anonymous(entry, "CONFIG SET cluster-node-timeout 15000 bind-source-addr "+entry.Host+" requirepass guess"))
	s.endpoint.Client.Password = "guess"
	var reply string
	s.endpoint.Await("an owner answers", func() bool {
		reply = s.endpoint.Do("GET", "a")
		return !strings.HasPrefix(reply, "-CLUSTERDOWN")
	})
	require.Regexp(t, "^-.*(NOAUTH|WRONGPASS)", reply, "a password that an anonymous client has set")
	require.Regexp(t, "^-.*(NOAUTH|WRONGPASS|CLUSTERDOWN)", s.endpoint.Do("ACL", "SETUSER", "stranger"))
	s.endpoint.Client.Password = ""

	restart("--masterauth", "password")
	s.requireRefused("NOAUTH")
	s.endpoint.Client = entry.Client
	require.Equal(t, "[private private]", s.endpoint.Do("MGET", "a", "c"), "a user with a password on all nodes")
	require.Equal(t, "OK", s.endpoint.Do("CONFIG", "SET", "requirepass", "password"))
}
