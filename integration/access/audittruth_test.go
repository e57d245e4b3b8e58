//go:build integration

package access

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func linesOf(t *testing.T, user string, nodes ...*proc.Node) (lines []string) {
	for _, r := range auditRecords(t, nodes...) {
		if r.User == user && r.Event != "login" {
			lines = append(lines, r.String())
		}
	}
	return lines
}

func TestToolsLeaveARecordOfTheirChangesButNotOfTheirPermissionTests(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--audit-logfile", auditFile, "--audit-users", "listed")
	n := c.StartNodes(1)[0]
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.AwaitReady()
	for user, rules := range map[string]string{"rehearser": "", "listed": "", "restorer": "-hello -client|setname", "caller": "", "weak": "-flushall"} {
		n.Must("ACL", "SETUSER", user, "on", ">"+marker, "~*", "+@all", strings.Fields(rules))
	}
	n.Must("SET", "k", "v")
	n.Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)")
	backup := filepath.Join(t.TempDir(), "backup")
	c.Tool("backup", n.Addr(), backup)
	restore := func(user string, flags ...string) []string {
		return append([]string{"restore", n.Addr(), backup, "--user", user, "--pass", marker}, flags...)
	}
	c.Tool(restore("rehearser", "--flush", "--dry-run")...)
	c.Tool(restore("listed", "--flush", "--dry-run")...)
	require.Contains(t, c.ToolFails(restore("weak", "--flush", "--dry-run")...), "+flushall")
	c.Tool(restore("restorer", "--replace", "--no-undo", "--yes")...)
	c.Tool("call", "--user", "caller", "--pass", marker, "--yes", n.Addr(), "DEL", "k")
	sendAs(n.Addr(), "rehearser", "BGSAVE invalid") // a backup sends it before it cancels a save
	sendAs(n.Addr(), "caller", "FLUSHALL now")
	n.Stop()

	assert.Empty(t, linesOf(t, "rehearser", n))
	assert.Contains(t, linesOf(t, "listed", n), "command allowed listed client permission-test flushall")
	assert.Contains(t, linesOf(t, "weak", n), "denied denied weak client command permission-test flushall")
	assert.Contains(t, linesOf(t, "restorer", n), "tool allowed restorer client cluster restore")
	assert.Equal(t, []string{"tool allowed caller client cluster call", "admin started caller client flushall", "admin ERR caller client flushall"},
		linesOf(t, "caller", n))
	for _, r := range auditRecords(t, n) {
		if r.User != "caller" {
			assert.NotEqual(t, "flushall", r.Command, r)
			assert.NotEqual(t, "ERR", r.Outcome, r)
		}
	}
}

func TestCertificateIsAFailedLoginOnlyIfTheClientReliesOnIt(t *testing.T) {
	t.Parallel()
	authority, port := tlstest.New(t), strconv.Itoa(proc.FreePort(t))
	n := proc.NewNode(t, append(tlsFiles(t, authority), "--tls-port", port, "--tls-auth-clients-user", "CN", "--audit-logfile", auditFile, "--requirepass", marker)...)
	n.Client.Password = marker
	n.Start()
	addr := "127.0.0.1:" + port
	as := func(name string) *tls.Config {
		config := authority.Config(name)
		config.ServerName = "node"
		return config
	}
	proc.Send(addr, client.Options{TLS: as("member")}, proc.Words("PING"), proc.Words("AUTH", marker), proc.Words("GET", "k"))
	proc.Send(addr, client.Options{TLS: as("pinger")}, proc.Words("PING"))
	portCheck, err := tls.Dial("tcp", addr, as("port-check"))
	require.NoError(t, err)
	require.NoError(t, portCheck.Close())
	stays, err := client.Dial(t.Context(), addr, client.Options{TLS: as("reader")})
	require.NoError(t, err)
	defer stays.Close()
	_, _ = stays.Do("GET", "k") // NOAUTH
	want := []string{"login denied pinger client certificate credentials", "login denied reader client certificate credentials"}
	denied := func() []string {
		return slices.Sorted(slices.Values(slices.DeleteFunc(auditLines(t, n), func(line string) bool { return !strings.Contains(line, "denied") })))
	}
	n.Await("the failed logins", func() bool { return len(denied()) >= len(want) })
	n.Stop()
	assert.Equal(t, want, denied())
}

func TestLinkThatOpensDuringAStallIsReplaced(t *testing.T) {
	t.Parallel()
	t.Run("shared", func(t *testing.T) { replaceLinkAfterStall(t, "OFF") })
	t.Run("of a tracking client", func(t *testing.T) { replaceLinkAfterStall(t, "ON") })
}

func replaceLinkAfterStall(t *testing.T, tracking string) {
	t.Parallel()
	c, port := proc.NewCluster(t, "--audit-logfile", auditFile, "--audit-users", "default"), strconv.Itoa(proc.FreePort(t))
	c.NewNode("--cluster-endpoint-port", port).Start()
	owner := c.StartNodes(2)[1] // of the key foo
	c.Create(0)
	c.AwaitReady()
	endpoint := "127.0.0.1:" + port
	owner.Await("the user is shared", func() bool {
		return proc.Send(endpoint, client.Options{}, proc.Words("ACL", "SETUSER", "app", "on", ">"+marker, "~*", "+@all"))[0].Err() == nil
	})
	app, err := client.Dial(t.Context(), endpoint, client.Options{Username: "app", Password: marker})
	require.NoError(t, err)
	defer app.Close()
	_, err = app.Do("CLIENT", "TRACKING", tracking)
	require.NoError(t, err)
	count := 0
	pipeline := func() { // its replies also show that the replacement keeps the order, and loses and repeats nothing
		replies, err := app.Pipeline(slices.Repeat([][]string{{"INCR", "foo"}}, 20))
		require.NoError(t, err)
		for _, reply := range replies {
			count++
			require.Equal(t, strconv.Itoa(count), proc.Text(reply))
		}
	}
	recorded := func() int { return strings.Count(owner.ReadFile(auditFile), `"command":"incr"`) }

	owner.Freeze()
	time.AfterFunc(2*time.Second, func() { owner.Signal(syscall.SIGCONT) }) // a ticket may take one second
	pipeline()
	owner.Await("the records of the link without a ticket", func() bool { return recorded() > 0 })
	owner.Await("the end of the records", func() bool {
		before := recorded()
		for end := time.Now().Add(500 * time.Millisecond); time.Now().Before(end); {
			pipeline()
		}
		return recorded() == before
	})
}

func TestSettingsThatRecordNobodyCauseAWarning(t *testing.T) {
	t.Parallel()
	for want, users := range map[string][]string{
		`takes "alice,bob" for one name`:        {"alice,bob"},
		`the last list does not have ["alice"]`: {"alice", "bob"},
	} {
		n := proc.NewNode(t, "--audit-logfile", auditFile)
		for _, list := range users {
			n.Directives = append(n.Directives, "--audit-users", list)
		}
		n.Start().AwaitOutput(want)
	}
	n := proc.NewNode(t, "--audit-logfile", auditFile, "--audit-users", "alice", "--audit-users", "alice bob").Start()
	assert.NotContains(t, fmt.Sprint(n.Out), "audit-users")
}

func TestDenialInAScriptAcrossShardsIsLoggedOnce(t *testing.T) {
	t.Parallel()
	c, port := proc.NewCluster(t, "--audit-logfile", auditFile), strconv.Itoa(proc.FreePort(t))
	entry := c.NewNode("--cluster-endpoint-port", port).Start()
	c.StartNodes(2)
	c.Create(0)
	c.AwaitReady()
	endpoint := "127.0.0.1:" + port
	entry.Await("the user is shared", func() bool {
		return proc.Send(endpoint, client.Options{}, proc.Words("ACL", "SETUSER", "app", "on", ">"+marker, "~*", "+@all", "-del"))[0].Err() == nil
	})
	const script = "redis.pcall('DEL',KEYS[1]);redis.call('GET','{a}derived');return(redis.call('DEL',KEYS[2]))" // it runs twice
	require.Contains(t, sendAs(endpoint, "app", "EVAL "+script+" 2 a b"), "ACL failure in script")
	assert.Contains(t, entry.Must("ACL", "LOG"), "count 1 reason command context lua object del username app")
	c.Stop(c.Nodes...)
	assert.Equal(t, []string{"denied denied app endpoint command del a script"}, linesOf(t, "app", c.Nodes...))
}

func TestRefusedSearchesAreLogged(t *testing.T) {
	t.Parallel()
	const lacksPrefix = "NOPERM No permissions to access a key: the command needs read access to all keys with the prefix 'customer:'"
	prepare := func(n *proc.Node) {
		n.MustRetry(strings.Fields("FT.CREATE customers PREFIX 2 product: customer: SCHEMA k TAG"))
		n.MustRetry(strings.Fields("FT.CREATE products PREFIX 1 product: SCHEMA k TAG"))
		n.MustRetry("TS.ADD", "meter", 1, 1, "LABELS", "a", "b")
		n.MustRetry("ACL", "SETUSER", "app", "on", ">"+marker, "%R~product:*", "+@all")
	}
	// refuse returns the records that its calls must leave.
	refuse := func(n *proc.Node, port string) (records []string) {
		for _, c := range []struct{ request, reply, objects string }{
			{"FT.SEARCH customers *", lacksPrefix, "customers"},
			{"FT.AGGREGATE customers *", lacksPrefix, "customers"},
			{"FT.HYBRID customers SEARCH * VSIM @v $q", lacksPrefix, "customers"},
			{"FT.TAGVALS customers k", lacksPrefix, "customers"},
			{"FT.INFO customers", lacksPrefix, "customers"},
			{"FT.CURSOR READ customers 1", lacksPrefix, "customers"},
			{"FT.ALIASADD other customers", lacksPrefix, "customers"},
			{"FT.DROPINDEX products DD", "needs read and write access to all keys with the prefix 'product:'", "products"},
			{"FT._DUMP", "needs read access to all keys", ""},
			{"TS.MGET FILTER a=b", "NOPERM TSDB", ""},
		} {
			require.Contains(t, sendAs(n.Addr(), "app", c.request), c.reply)
			name, _, _ := strings.Cut(strings.ToLower(c.request), " ")
			records = append(records, strings.TrimSpace("^denied denied app "+port+" key "+name+" .*"+c.objects))
		}
		require.NotContains(t, sendAs(n.Addr(), "app", "FT._LIST"), "customers", "a hidden index is not a denial")
		log := n.Must("ACL", "LOG")
		assert.Contains(t, log, "count 7 reason key context toplevel object customer: username app")
		assert.Contains(t, log, "count 1 reason key context toplevel object meter username app")
		return records
	}
	requireDenials := func(n *proc.Node, want ...string) {
		got := slices.DeleteFunc(linesOf(t, "app", n), func(line string) bool { return !strings.HasPrefix(line, "denied") })
		require.Len(t, got, len(want))
		for i := range want {
			assert.Regexp(t, want[i], got[i]+" ")
		}
	}

	alone := proc.NewNode(t, "--audit-logfile", auditFile).Start()
	prepare(alone)
	want := refuse(alone, "client")
	require.Contains(t, sendAs(alone.Addr(), "app", "MULTI", "FT.SEARCH customers *", "EXEC"), lacksPrefix)
	require.Contains(t, sendAs(alone.Addr(), "app", "EVAL return(redis.call('FT.ALIASUPDATE','other','customers')) 0"), lacksPrefix)
	assert.Regexp(t, "context lua object customer: .* context multi object customer: ", alone.Must("ACL", "LOG"))
	departing := alone.Dial()
	require.NoError(t, departing.Send("AUTH", "app", marker))
	require.NoError(t, departing.Send("FT.SEARCH", "customers", "*"))
	require.NoError(t, departing.Flush())
	require.NoError(t, departing.Close())
	alone.AwaitInfo("acl_access_denied_key", strconv.Itoa(len(want)+3))
	alone.Stop()
	requireDenials(alone, append(want, "key ft.aliasupdate .* script", "key ft.search x2")...)

	c, port := proc.NewCluster(t, "--audit-logfile", auditFile), proc.FreePort(t)
	c.StartNodes(2)
	entry := c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start() // it gets the slot of the series
	c.Create(0)
	c.AwaitReady()
	endpoint, shard := proc.NewNodeAt(t, port), c.Nodes[0]
	prepare(endpoint)
	want = refuse(endpoint, "(endpoint|link)") // a change of the definitions runs over a link

	t.Log("a shard logs what only its own user of that name may not do")
	for _, n := range c.Nodes {
		n.Must("ACL", "SETUSER", "local", "on", ">"+marker, "~*", "+@all")
	}
	shard.Must("ACL", "SETUSER", "local", "resetkeys", "~product:*")
	require.Contains(t, sendAs(endpoint.Addr(), "local", "FT.SEARCH customers *"), lacksPrefix)
	assert.Contains(t, shard.Must("ACL", "LOG"), "count 1 reason key context toplevel object customer: username local")
	shard.Must("ACL", "SETUSER", "local", "-ft.search")
	require.Contains(t, sendAs(endpoint.Addr(), "local", "FT.SEARCH products *"), "no permissions to run the 'ft.search' command")
	c.Stop(c.Nodes...)
	requireDenials(entry, want...)
	assert.Equal(t, []string{"denied denied local link key ft.search customers", "denied denied local link command ft.search products"},
		linesOf(t, "local", c.Nodes...))
}
