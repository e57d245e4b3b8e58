//go:build integration

package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

type clientResult struct {
	Stdout, Stderr string
	Status         int
}

// runClient runs program with the quoted arguments in line.
func runClient(t *testing.T, program, line, stdin string) clientResult {
	words, ok := resp.SplitArgs([]byte(line), nil)
	require.True(t, ok, line)
	ctx, cancel := context.WithTimeout(t.Context(), proc.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program)
	for _, word := range words {
		cmd.Args = append(cmd.Args, string(word))
	}
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	err := cmd.Run()
	require.NotNil(t, cmd.ProcessState, "%s: %v", line, err)
	return clientResult{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func linkAs(t *testing.T, name string) string {
	link := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.Symlink(proc.Binary(), link))
	return link
}

// clientComparer returns a function that runs the built-in client and redis-cli, each after a call
// of reset, and requires the same output and exit status.
func clientComparer(t *testing.T, reset func()) func(line, stdin string) clientResult {
	peers := proc.Peers(t, "redis-cli")
	if !strings.HasPrefix(proc.PeerOf(peers[0]), "redis") {
		t.Skip("redis-cli 8 is not installed; scripts/test.sh installs it")
	}
	ours := linkAs(t, "redis-cli")
	return func(line, stdin string) clientResult {
		reset()
		want := runClient(t, peers[0], line, stdin)
		reset()
		assert.Equal(t, want, runClient(t, ours, line, stdin), "arguments %s, input %.200q", line, stdin)
		return want
	}
}

func TestBuiltInClientMatchesRedisCLI(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "s")
	n := proc.NewNode(t, "--enable-debug-command", "yes", "--save", "", "--unixsocket", socket).Start()
	n.Must("ACL", "SETUSER", "app", "on", ">p@ss", "~*", "+@all")
	compare := clientComparer(t, func() {
		n.Must("FLUSHALL")
		n.Must("SET", "text", "é \\ \x00\a\b\f\t\r\n\x7f\xff")
	})
	port := fmt.Sprintf("-p %d ", n.Port)

	replies := `GET text
GET missing
INCR text
NOSUCH a
RPUSH list a b c d e f g h i j ""
LRANGE list 0 -1
LRANGE missing 0 -1
HSET hash f 1 g 2
HGETALL hash
HGETALL missing
SADD set 1 2
SMEMBERS set
SMEMBERS missing
ZADD zset 1.5 a inf b
ZRANGE zset 0 -1 WITHSCORES
XADD stream 1-1 f v
XADD stream 2-1 f v
XREAD STREAMS stream 0
COMMAND DOCS get
EVAL "return {1,{},{{2}},false,{err='E x'},{map={a={1}}},{map={a={map={b={1,2}}}}}}" 0
INFO cluster
MULTI
PING
INCR text
EXEC
UNSUBSCRIBE a b
PING
`
	for _, kind := range []string{"double", "null", "true", "false", "verbatim", "map", "set"} {
		replies += "DEBUG PROTOCOL " + kind + "\n"
	}
	for _, format := range []string{"", "--raw -3", "--no-raw", "--no-raw -3", "--csv", "--csv -3",
		"--json", "--json -2", "--quoted-json", "-d , -D ;"} {
		require.Contains(t, compare(port+format, replies).Stdout, "PONG")
	}
	// With --quoted-json, redis-cli prints invalid JSON for a double quote.
	for _, format := range []string{"--no-raw", "--csv", "--json"} {
		compare(port+format+` ECHO '"'`, "")
	}
	// Without --show-pushes, redis-cli prints a push in place of the next reply.
	compare(port+"--no-raw -3 --show-pushes yes", "CLIENT TRACKING on\nGET text\nDEL text\nPING\nDEBUG PROTOCOL push\n")

	script := filepath.Join(t.TempDir(), "script.lua")
	require.NoError(t, os.WriteFile(script, []byte("return {#KEYS, KEYS, ARGV}"), 0o600))
	for _, c := range []struct{ line, stdin string }{
		{"-h 127.0.0.1 PING", ""},
		{"-s " + socket + " PING", ""},
		{"ECHO --cluster", ""},
		{"INCRBY n -5", ""},
		{"INCR text", ""},
		{"-e INCR text", ""},
		{"-e PING", ""},
		{"-e", "INCR text\nPING\n"},
		{"-r 3 -i 0.001 INCR n", ""},
		{"-n 3 EXISTS text", ""},
		{"--name me CLIENT GETNAME", ""},
		{"-x ECHO", "two\nlines\x00\n"},
		{"-X tag MGET tag missing", "text"},
		{`--quoted-input ECHO '"a\x00b"'`, ""},
		{"--eval " + script + " k1 k2 , a , b", ""},
		{"--user app -a p@ss ACL WHOAMI", ""},
		{"--user app --pass wrong --no-auth-warning ACL WHOAMI", ""},
		{"-a unneeded PING", ""},
		{fmt.Sprintf("-u redis://app:p%%40ss@%s/2", n.Addr()), "ACL WHOAMI\nEXISTS text\n"},
		{"", "\n  \r\nECHO \"open\nECHO 'a b'\r\n2 INCR n\n0 PING\nSELECT 1\nEXISTS text\nquit\nPING\n"},
		{"", "PING"},
		{"", ""},
		{"--scan", ""},
		{"--scan --no-raw --pattern te* --count 1", ""},
		{"--scan --pattern none*", ""},
		{"--pipe", strings.Repeat("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", 50000)},
		{"--pipe", "SET a 1\nINCR text\nPING"},
		{"--pipe", ""},
	} {
		compare(port+c.line, c.stdin)
	}

	closed := fmt.Sprintf("-p %d ", proc.FreePort(t))
	for _, line := range []string{"PING", "--scan", "--pipe"} {
		assert.Equal(t, 1, compare(closed+line, "").Status)
	}
	compare(closed, "PING\n")

	ours := linkAs(t, "valkey-cli")
	assert.Contains(t, runClient(t, ours, closed+"help get", "").Stdout, "GET key\n")
	refused := runClient(t, ours, port+"-n 99 FLUSHDB", "")
	assert.Equal(t, clientResult{"", "SELECT 99 failed: ERR DB index is out of range\n", 1}, refused)

	n.Must("CONFIG", "SET", "requirepass", "secret")
	n.Client.Password = "secret"
	for _, line := range []string{"PING", "-a secret PING", "-a wrong PING", "-e -a wrong PING", "--scan"} {
		compare(port+line, "")
	}
	assert.Equal(t, "OK\n0\n", runClient(t, ours, port+"-n 1", "AUTH secret\nEXISTS text\n").Stdout, "-n applies after a late AUTH")
	assert.Equal(t, 1, runClient(t, ours, port+"--pipe", "PING\n").Status)

	subscriber := proc.Prepare(t, proc.Binary(), "cli", "-p", fmt.Sprint(n.Port), "-3", "SUBSCRIBE", "a", "b")
	subscriber.Env = []string{"REDISCLI_AUTH=secret"}
	subscriber.Start()
	n.AwaitReply("1", "PUBLISH", "b", "hello")
	proc.Await(t, "the subscriber prints the message", func() bool {
		return subscriber.Out.String() == "subscribe\na\n1\nsubscribe\nb\n2\nmessage\nb\nhello\n"
	})
	assert.Equal(t, clientResult{}, runClient(t, ours, port+"--no-auth-warning -a secret SHUTDOWN NOSAVE", ""))
	assert.Equal(t, 1, subscriber.Code(proc.Patience))
}

func TestBuiltInClientWithTLS(t *testing.T) {
	t.Parallel()
	files, port := tlstest.New(t).Files(t.TempDir(), "node"), proc.FreePort(t)
	proc.NewNode(t, "--tls-port", fmt.Sprint(port), "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA).Start()
	login := fmt.Sprintf("cli --cert %s --key %s ", files.Cert, files.Key)
	for _, server := range []string{"--tls -p %d", "-u rediss://127.0.0.1:%d"} {
		line := login + fmt.Sprintf(server, port)
		assert.Equal(t, clientResult{Stdout: "PONG\n"}, runClient(t, proc.Binary(), line+" --cacert "+files.CA+" PING", ""))
		assert.Equal(t, 1, runClient(t, proc.Binary(), line+" PING", "").Status, "the system does not trust the CA")
	}
}

func TestBuiltInClientInACluster(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t)
	compare := clientComparer(t, func() {})
	nodes, ours := c.StartNodes(3), linkAs(t, "redis-cli")
	created := runClient(t, ours, "--cluster create --cluster-replicas 0 "+strings.Join(c.Addrs(), " "), "yes\n")
	require.Zero(t, created.Status, created)
	c.AwaitHealthy(nodes[0])
	assert.Zero(t, runClient(t, ours, "-e --no-auth-warning --cluster check "+nodes[0].Addr(), "").Status)

	// The key foo is in slot 12182, on the third node.
	port := fmt.Sprintf("-p %d ", nodes[0].Port)
	assert.Contains(t, compare(port+"GET foo", "").Stdout, "MOVED")
	assert.Equal(t, "OK\n", compare(port+"-c SET foo 1", "").Stdout)
	assert.Contains(t, compare(port+"-c -3", "GET foo\nGET bar\nGET foo\n").Stdout, "Redirected")

	aborted := runClient(t, ours, port+"-c", "MULTI\nSET foo 2\nEXEC\n")
	assert.Contains(t, aborted.Stdout, "EXECABORT")
	assert.Equal(t, "1", nodes[2].Do("GET", "foo"), "a queued command must not run outside its transaction")

	nodes[1].Must("CLUSTER", "SETSLOT", 12182, "IMPORTING", nodes[2].ID)
	nodes[2].Must("CLUSTER", "SETSLOT", 12182, "MIGRATING", nodes[1].ID)
	assert.Equal(t, "OK\n", compare(port+"-c SET {foo}new 1", "").Stdout)
	assert.Equal(t, "1", nodes[1].Do("CLUSTER", "COUNTKEYSINSLOT", 12182))
}
