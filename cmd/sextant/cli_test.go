package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
)

// isTaken is the text of the error for a port that is in use. Only on Linux does it name the port's owner.
func isTaken() string {
	if runtime.GOOS == "linux" {
		return "is taken by"
	}
	return "is taken"
}

// TestMain makes the test binary a sextant too: what `cluster up` starts is os.Executable.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && (os.Args[1] == "server" || os.Args[1] == "cluster") {
		main()
	}
	proc.Main(m)
}

// sextant runs a tool within the test; answers is what the user types, "" without a terminal.
func sextant(answers string, args ...string) (code int, out, errs string) {
	var o, e bytes.Buffer
	t := &terminal{in: strings.NewReader(answers), out: &o, err: &e, asks: answers != ""}
	code = run(append([]string{"sextant"}, args...), t)
	return code, o.String(), e.String()
}

func TestWhichProgramIsMeant(t *testing.T) {
	for _, c := range []struct {
		argv   string
		server bool
		args   string
	}{
		{"sextant", false, ""},
		{"sextant cluster up", false, ""},
		{"sextant cluster create a:1 --replicas 1", false, ""},
		{"sextant --help", false, ""},
		{"sextant -h", false, ""},
		{"sextant nonsense", false, ""},
		{"sextant server", true, ""},
		{"sextant server /etc/redis.conf --port 7", true, "/etc/redis.conf --port 7"},
		{"sextant server -h", true, "-h"},
		{"sextant /etc/redis.conf", true, "/etc/redis.conf"},
		{"sextant redis.conf", true, "redis.conf"},
		{"sextant ./cluster", true, "./cluster"},
		{"sextant --port 7000", true, "--port 7000"},
		{"sextant -", true, "-"},
		{"sextant -v", true, "-v"},
		{"sextant --version", true, "--version"},
		{"/usr/bin/redis-server", true, ""},
		{"redis-server cluster", true, "cluster"},
		{"sextant sentinel /etc/sentinel.conf", true, "/etc/sentinel.conf --sentinel"},
		{"sextant sentinel --help", true, "--help"},
		{"/usr/bin/redis-sentinel s.conf", true, "s.conf --sentinel"},
	} {
		args, server := serverArgs(strings.Fields(c.argv))
		assert.Equal(t, c.server, server, c.argv)
		assert.Equal(t, c.args, strings.Join(args, " "), c.argv)
	}
}

func TestHelp(t *testing.T) {
	for line, says := range map[string]string{
		"server -h": "sextant server [/path/redis.conf]", "server --help": "redis-server", "sentinel --help": "sextant sentinel /path", "help sentinel": "redis-sentinel", "--help": "sextant cluster up", "": "sextant cluster up",
		"cluster": "create", "cluster up --help": "--replicas", "cluster create --help": "--timeout",
	} {
		code, out, errs := sextant("", strings.Fields(line)...)
		assert.Equal(t, 0, code, line)
		assert.Contains(t, out, says, line)
		assert.Empty(t, errs, line)
	}
}

func TestMistakesAreExplained(t *testing.T) {
	taken, err := net.Listen("tcp", addrOf(proc.FreePort(t))) // an ephemeral port may have no valid bus port
	require.NoError(t, err)
	defer taken.Close()
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	for _, c := range []struct {
		args, says string
	}{
		{"nonsense", "unknown command"},
		{"cluster nonsense", "unknown command"},
		{"cluster create", "requires at least 1 arg"},
		{"cluster create a:1 b:2 c:3 --replicas 1", "cannot be resolved"},
		{"cluster create 127.0.0.1:1 127.0.0.1:2 --replicas 0", "Redis Cluster requires at least 3 master nodes"},
		{"cluster create 127.0.0.1", "is not an address"},
		{"cluster create 127.0.0.1:x", "has no valid port"},
		{"cluster create 127.0.0.1:1 127.0.0.1:2 127.0.0.1:3 --yes", "connection refused"},
		{"cluster create 127.0.0.1:1 --askpass", "--askpass needs a terminal"},
		{"cluster check 127.0.0.1:1", "connection refused"},
		{"cluster up --nodes 3 --replicas 1", "requires at least 3 master nodes"},
		{"cluster up --replicas -1", "a primary cannot have -1 replicas"},
		{"cluster up --nodes -5", "requires at least 3 master nodes"},
		{"cluster up --port 60000", "out of range"},
		{"cluster up --port " + port + " --nodes 3 --replicas 0", "port " + port + " " + isTaken()},
		{"cluster up --port 70000 extra", "unexpected argument"},
	} {
		t.Run(c.args, func(t *testing.T) {
			args := strings.Fields(c.args)
			if strings.HasPrefix(c.args, "cluster up") {
				args = append(args[:2:2], append([]string{"--dir", t.TempDir()}, args[2:]...)...)
			}
			code, out, errs := sextant("", args...)
			assert.Equal(t, 1, code)
			assert.Contains(t, errs, c.says)
			assert.Empty(t, out)
			if c.says == "unknown command" || strings.HasPrefix(c.says, "requires") || strings.Contains(c.says, "out of range") {
				return
			}
			if strings.HasPrefix(c.args, "cluster up --port "+port) && runtime.GOOS == "linux" {
				assert.Contains(t, errs, fmt.Sprintf("(pid %d)", os.Getpid()), "it says who has the port")
			}
		})
	}
	_, out, _ := sextant("", "cluster", "check", "127.0.0.1:1", "--json")
	var f session.Error
	require.NoError(t, json.Unmarshal([]byte(out), &f))
	assert.Contains(t, f.Message, "connection refused")
	assert.NotEmpty(t, f.Advice)
}

func addrOf(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// must runs a tool that has to succeed.
func must(t testing.TB, args ...string) (out, errs string) {
	t.Helper()
	code, out, errs := sextant("", args...)
	require.Equal(t, 0, code, "%v: %s%s", args, out, errs)
	return out, errs
}
