//go:build integration

package access

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/command"
)

// marker is every password and value of the audit tests.
const marker = "s3cr3t"

// nameArguments are the arguments that a record may show. The sweep gives every other string the marker.
var nameArguments = strings.Fields(`alias channel dictionary id index library-name name pattern prefix shardchannel subcommand username`)

// mistyped are calls that have a password where the grammar has none, or that the grammar does not describe. $ is the marker.
var mistyped = []string{
	"AUTH $ default", "AUHT $", "HELLO 2 AUTH $ x", "HELLO $", "CONFIG $", "CONFIG SET $ 1", "CONFIG SET hz requirepass $ 1",
	"CONFIG SET tls-key-file-pass $ x", "ACL SETUSER >$ on", "ACL SETUSER n $", "ACL SETUSER n >$ <$ #$ !$ +$", "ACL SETUSER n '(~a >x ~$)'",
	"ACL SETUSER 'n >$'", "ACL SETUSER n &gt;$", "REPLICAOF redis://:$@127.0.0.1 PORT", "ACL DELUSER >$", "ACL DRYRUN default AUTH $", "MIGRATE 127.0.0.1 PORT '' 0 1 KEYS k AUTH $", "CLUSTER FORGET $",
	"CLIENT KILL $", "SHAREDSTATE LOAD APPLY setting $ masterauth user n $", "SHAREDSTATE LOAD APPLY n user >$", "COMMAND GETKEYS AUTH $",
	`FUNCTION LOAD "#!lua name=lib\n--$"`, `EVAL "return redis.error_reply('$')" 0`, "FLUSHDB $",
}

// sweep builds calls from the grammars.
type sweep struct {
	cmd  *command.Command
	port string // one that the test owns and has closed
}

func (s sweep) call() []string {
	argv := strings.Split(s.cmd.FullName(), "|")
	for _, arg := range s.cmd.Grammar() {
		argv = append(argv, s.words(arg)...)
	}
	return argv
}

// words includes optional arguments, and takes the first of several alternatives.
func (s sweep) words(arg command.Arg) (words []string) {
	if arg.Token != "" {
		words = []string{arg.Token}
	}
	switch {
	case arg.Type == command.PureToken:
		return words
	case arg.Type == command.OneOf:
		return append(words, s.words(arg.Args[0])...)
	case arg.Type == command.Block:
		for _, part := range arg.Args {
			words = append(words, s.words(part)...)
		}
		return words
	case arg.Type == command.KeyArg:
		return append(words, "k")
	case arg.Name == "host":
		return append(words, "127.0.0.1")
	case arg.Name == "port":
		return append(words, s.port)
	case arg.Type == command.DoubleArg:
		return append(words, "0.001")
	case arg.Type == command.IntegerArg && s.cmd.Group == command.Cluster:
		return append(words, "99999") // no slot
	case arg.Type == command.IntegerArg || arg.Type == command.UnixTime:
		return append(words, "1")
	case slices.Contains(nameArguments, arg.Name):
		return append(words, "n")
	}
	return append(words, marker)
}

// sweptCalls returns a call of each command, with those that change the cluster last.
func sweptCalls(t *testing.T, port string) (calls [][]string, names []string) {
	table, err := node.DocTable()
	require.NoError(t, err)
	commands := slices.DeleteFunc(slices.Clone(table.All()), func(cmd *command.Command) bool {
		// These end the node or the cluster, replace the connection's protocol, or take seconds.
		const skipped = "SYNC PSYNC PFSELFTEST CLUSTER|RESET CLUSTER|FLUSHSLOTS CLUSTER|BUMPEPOCH CLIENT|REPLY"
		return cmd.Run == nil || cmd.Flags&command.OnlySentinel != 0 || slices.Contains(strings.Fields(skipped), cmd.FullName())
	})
	slices.SortStableFunc(commands, func(a, b *command.Command) int {
		return cmp.Compare(strings.Count(a.FullName(), "CLUSTER|"), strings.Count(b.FullName(), "CLUSTER|"))
	})
	for _, cmd := range commands {
		calls = append(calls, sweep{cmd, port}.call())
		names = append(names, cmd.LowerName())
	}
	return calls, names
}

// send returns whether the call has succeeded.
func send(addr, user, way string, call []string) bool {
	commands := [][]string{{"AUTH", user, marker}, call}
	switch way {
	case "queued":
		commands = [][]string{commands[0], {"MULTI"}, call, {"EXEC"}}
	case "script":
		commands[1] = append([]string{"EVAL", "return redis.call(unpack(ARGV))", "1", "k"}, call...)
	}
	replies := proc.Send(addr, client.Options{}, commands...)
	last := replies[len(replies)-1]
	if way == "queued" && len(last.Elems) == 1 {
		last = last.Elems[0]
	}
	return last.Err() == nil && (way != "queued" || replies[2].Err() == nil)
}

func TestAuditLogHasEachAdministrativeCallOnceAndNoSecret(t *testing.T) {
	t.Parallel()
	ways := []string{"plain", "denied", "queued", "script"}
	var users []string
	for _, port := range []string{"client", "endpoint", "reader"} {
		for _, way := range ways {
			users = append(users, port+"-"+way)
		}
	}
	c := proc.NewCluster(t, "--audit-logfile", auditFile, "--audit-users", strings.Join(users, " ")+" typist", "--enable-debug-command", "yes")
	endpoint, reader := strconv.Itoa(proc.FreePort(t)), strconv.Itoa(proc.FreePort(t))
	c.NewNode("--cluster-endpoint-port", endpoint, "--cluster-endpoint-reader-port", reader).Start()
	c.StartNodes(2)
	c.Create(0)
	clustertest.AwaitSettled(c)
	addrs := map[string]string{"client": c.Nodes[1].Addr(), "endpoint": "127.0.0.1:" + endpoint, "reader": "127.0.0.1:" + reader}
	require.Equal(t, "OK", c.Nodes[1].Do("SET", "k", "v"), "the entry node must forward this key")
	for _, user := range append(users, "typist") {
		rules := []string{"ACL", "SETUSER", user, "on", ">" + marker}
		if !strings.HasSuffix(user, "denied") {
			rules = append(rules, "~*", "&*", "+@all")
		}
		require.Equal(t, "OK", proc.Text(proc.Send(addrs["endpoint"], client.Options{}, rules)[0]))
	}

	closedPort := strconv.Itoa(proc.FreePort(t))
	for _, line := range mistyped {
		words, ok := resp.SplitArgs([]byte(strings.NewReplacer("$", marker, "PORT", closedPort).Replace(line)), nil)
		require.True(t, ok, line)
		var call []string
		for _, word := range words {
			call = append(call, string(word))
		}
		for port, addr := range addrs {
			send(addr, port+"-denied", "plain", call)
			for _, way := range ways {
				send(addr, "typist", way, call)
			}
		}
	}
	require.Equal(t, "[OK]", sendAs(addrs["endpoint"], "typist", "WATCH b", "MULTI", "EVAL return(redis.call('SLOWLOG','RESET')) 1 k", "EXEC"))
	type sent struct{ user, command string }
	succeeded := map[sent]bool{}
	calls, names := sweptCalls(t, closedPort)
	for i, call := range calls {
		for _, user := range users {
			port, way, _ := strings.Cut(user, "-")
			succeeded[sent{user, names[i]}] = send(addrs[port], user, way, call)
		}
	}
	for _, n := range c.Nodes {
		require.Zero(t, n.Number("audit_records_dropped"))
	}
	c.Stop(c.Nodes...)

	acrossShards := slices.DeleteFunc(auditLines(t, c.Nodes...), func(line string) bool { return !strings.Contains(line, "typist link slowlog") })
	assert.Equal(t, []string{"admin started typist link slowlog|reset script", "admin ok typist link slowlog|reset script"}, acrossShards)

	started, others, results, shown := map[sent]int{}, map[sent]int{}, map[sent][]string{}, map[string]string{}
	for _, r := range auditRecords(t, c.Nodes...) {
		require.NotContains(t, r.String(), marker)
		require.NotContains(t, r.User, "member:")
		key := sent{r.User, r.Command}
		if r.Event == "command" {
			others[key]++
		}
		if r.Event != "admin" || !slices.Contains(users, r.User) {
			continue
		}
		if r.Outcome == "started" || r.Outcome == "allowed" {
			started[key]++
			shown[r.Command] = strings.TrimSpace(fmt.Sprintln(r.Command, r.Outcome, strings.Join(r.Objects, " ")))
		}
		if r.Outcome != "started" {
			results[key] = append(results[key], r.Outcome)
		}
	}
	for key, ok := range succeeded {
		if ok && started[key] == 0 && !slices.Contains([]string{"auth", "multi", "exec", "eval"}, key.command) { // send uses these too
			assert.Equal(t, 1, others[key], "%v", key)
		}
		if shown[key.command] == "" || !ok && started[key] == 0 {
			continue
		}
		assert.Equal(t, 1, started[key], "%v", key)
		if assert.Len(t, results[key], 1, "%v", key) && results[key][0] != "allowed" {
			assert.Equal(t, ok, results[key][0] == "ok", "%v has the outcome %s", key, results[key][0])
		}
	}
	for _, n := range c.Nodes {
		assert.NotContains(t, n.ReadFile(auditFile), marker)
	}

	// The file lists the administrative commands and what their records show, for review.
	const reviewed = "testdata/audited.txt"
	got := strings.Join(slices.Sorted(maps.Values(shown)), "\n") + "\n"
	got = strings.ReplaceAll(got, closedPort, "PORT")
	want, err := os.ReadFile(reviewed)
	require.NoError(t, err)
	assert.Equal(t, string(want), got)
}
