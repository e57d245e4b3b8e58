package access

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// reachingOtherShards are requests of node 0's endpoint that use the other nodes. Node 0 owns the key b, node 1 c, and node 2 a.
var reachingOtherShards = []string{
	"GET a", "SET c changed", "MGET a c", "MSET a changed b changed c changed", "RENAME a c", "BLPOP {a}list 0.01",
	"EVAL return(redis.call('get',KEYS[1])) 1 a", "MULTI; DEL a; DEL c; EXEC", "SCAN 0 COUNT 1000", "KEYS *", "FLUSHALL",
	"FT.SEARCH docs private", "FT.AGGREGATE docs * LOAD *", "FT.TAGVALS docs tag", "FT.DROPINDEX docs DD", "FT.DROPINDEX docs",
	"ACL SETUSER stranger on >x ~* +@all", "CONFIG SET requirepass x", "SHAREDSTATE LOAD APPLY setting requirepass x",
}

// shards is a cluster of three primaries with data. The test logs in as ops.
type shards struct {
	*proc.Cluster
	endpoint *proc.Node // of node 0; its client sends no password
}

func startShards(t *testing.T) shards {
	c := proc.NewCluster(t, "--save", "", "--appendonly", "yes", "--user", "ops", "on", ">ops", "~*", "&*", "+@all")
	c.Client.Username, c.Client.Password = "ops", "ops"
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

// requireRefused checks that the endpoint's client gets the error code for all other shards, and has changed nothing there.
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

	restart("--masterauth", "password")
	s.requireRefused("NOAUTH")
	s.endpoint.Client = entry.Client
	require.Equal(t, "[private private]", s.endpoint.Do("MGET", "a", "c"), "a user with a password on all nodes")
	require.Equal(t, "OK", s.endpoint.Do("CONFIG", "SET", "requirepass", "password"))
}
