//go:build integration

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

const destructive = `FLUSHALL|RESET|cluster fix`

func TestMistakesGetSafeAdvice(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3, "--cluster-node-timeout", "2000")
	f.create(0)
	f.Await("all shards accept writes", f.acceptsAllWrites)
	members, entry := f.Nodes[:3:3], f.entry()

	out := fails(t, append([]string{"cluster", "create", "--yes"}, f.Addrs()...)...)
	assert.Contains(t, out, "already belongs to a cluster")
	assert.NotRegexp(t, destructive, out)

	spare := proc.NewNode(t, "--cluster-enabled", "yes", "--cluster-announce-bus-port", strconv.Itoa(proc.FreePort(t))).Start()
	out = fails(t, "cluster", "add-node", entry, spare.Addr(), "--yes")
	assert.Contains(t, out, "sextant cluster add-node "+spare.Addr()+" "+entry)
	assert.NotRegexp(t, destructive, out)

	out = fails(t, "cluster", "add-node", spare.Addr(), entry, "--yes")
	assert.Contains(t, out, entry+": cannot reach the bus port of "+spare.Addr())
	assert.NotContains(t, out, "from here", "only the nodes need the bus port")

	f.Stop(members...)
	for _, n := range members {
		n.Port = proc.FreePort(t)
	}
	f.Start(members...)
	proc.Await(t, "a lost quorum", func() bool { return members[0].ClusterInfo("cluster_quorum") == "lost" })
	out = fails(t, "cluster", "check", f.entry())
	assert.Contains(t, out, "CLUSTER MEET NEW_IP NEW_PORT")
	assert.NotRegexp(t, destructive, out)
	for _, n := range members[1:] {
		members[0].MustRetry("CLUSTER", "MEET", n.Host, n.Port)
	}
	f.awaitState("healthy")
}

func TestWitnessGetsNoData(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3)
	f.create(0)
	witness := f.NewNode("--cluster-witness", "yes").Start()
	assert.Contains(t, fails(t, "cluster", "add-node", witness.Addr(), f.entry(), "--replica", "--yes"), "is a witness")
	out, _ := must(t, "cluster", "add-node", witness.Addr(), f.entry(), "--yes")
	assert.Contains(t, out, "has joined the cluster as a witness")
	assert.NotContains(t, out, "rebalance")

	f.awaitState("healthy")
	out, _ = must(t, "cluster", "rebalance", f.entry(), "--use-empty-masters", "--dry-run")
	assert.NotContains(t, out, witness.Addr())
	assert.Contains(t, fails(t, "cluster", "reshard", f.entry(), "--cluster-from", "all", "--cluster-to", witness.ID, "--cluster-slots", "1", "--yes"), "is a witness")
}

// The replication user has the rules that Kubernetes operators for Valkey give it.
func TestReplicationUserFromAnACLFile(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users.acl")
	rules := "user copier on >secret -@all +psync +sync +replconf +ping +cluster|syncslots +select +@write ~* -flushall -flushdb -swapdb\n" +
		"user app on >other ~* +@read +@search +ts.add -@timeseries -ft.dropindex\n"
	require.NoError(t, os.WriteFile(users, []byte(rules), 0o600))
	f := newFleet(t, 3, "--aclfile", users, "--cluster-identity-login", "no", "--masteruser", "copier", "--masterauth", "secret")
	f.create(0)
	require.True(t, f.acceptsAllWrites())
	source, target := f.Nodes[0], f.Nodes[1]

	replica := f.NewNode("--masteruser", "unknown").Start()
	assert.Contains(t, fails(t, "cluster", "add-node", replica.Addr(), f.entry(), "--replica-of", target.ID, "--yes"), "set masterauth, and masteruser")
	replica.Must("CONFIG", "SET", "masteruser", "copier")
	f.awaitState("healthy")

	source.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 5460, "NODE", target.ID)
	proc.Await(t, "the migration", func() bool { return strings.Contains(source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "success") })
	replica.AwaitReply("2", "DBSIZE")
}

func TestMembersNeedNoMasterauth(t *testing.T) {
	t.Parallel()
	for _, byIdentity := range []string{"yes", "no"} {
		f := newFleet(t, 4)
		addrs := make([]string, len(f.Nodes))
		for i, n := range f.Nodes {
			addrs[i] = n.Addr()
			n.Must("CONFIG", "SET", "cluster-identity-login", byIdentity, "requirepass", "secret")
		}
		for _, args := range [][]string{
			{"create", addrs[0], addrs[1], addrs[2], "--replicas", "0", "--yes"},
			{"add-node", addrs[3], addrs[0], "--replica", "--yes"},
			{"reshard", addrs[0], "--from", f.Nodes[0].ID, "--to", f.Nodes[1].ID, "--slots", "10", "--yes"},
			{"check", addrs[0]},
		} {
			code, out, errs := sextant("", slices.Concat([]string{"cluster"}, args, []string{"-a", "secret"})...)
			require.Zero(t, code, out+errs)
			require.NotContains(t, out+errs, "masterauth")
		}
	}
}

func TestAFailedStartShowsItsErrorOnceOnATerminal(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t)
	n.WriteFile("users.acl", "user a nonsense\n")
	server := exec.CommandContext(t.Context(), proc.Binary(), "server", "--dir", n.Dir, "--port", "0", "--unixsocket", "s", "--aclfile", "users.acl")
	out, err := server.CombinedOutput()
	require.Error(t, err)
	require.Equal(t, 1, strings.Count(string(out), "users.acl:1: Syntax error"), "%s", out)
}

func TestErrorsNameTheCauseAndNoSecret(t *testing.T) {
	t.Parallel()
	files, tlsPort := tlstest.New(t).Files(t.TempDir(), "node"), proc.FreePort(t)
	f := newFleet(t, 1, "--requirepass", "hunter2/?#", "--user", "weak", "on", ">hunter2", "+ping",
		"--tls-port", strconv.Itoa(tlsPort), "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA)
	expand := strings.NewReplacer("ADDR", f.Addrs()[0], "PORT", strconv.Itoa(f.Nodes[0].Port), "SECURE", addrOf(tlsPort),
		"SECPORT", strconv.Itoa(tlsPort), "OTHER", tlstest.New(t).Files(t.TempDir(), "other").CA,
		"TRUST", "--cacert "+files.CA, "IDENTITY", "--cert "+files.Cert+" --key "+files.Key).Replace
	for line, want := range map[string]string{
		"cluster call redis://:hunter2%2F%3F%23@ADDR/0 ping":                      "PONG",
		"cluster call -u redis://hunter2/?#@ADDR ping":                            "PONG",
		"cluster call -h 127.0.0.1 -p PORT -a hunter2/?# ping":                    "PONG",
		"-c -a hunter2/?# --no-auth-warning --cluster call 127.0.0.1 PORT ping":   "PONG",
		"cluster call rediss://default:hunter2/?#@SECURE TRUST IDENTITY ping":     "PONG",
		"cluster call ADDR -a hunter2/?# --dry-run config set masterauth hunter2": "run CONFIG",
		"cluster call ADDR -a hunter2/?# --only= ping":                            "no node matches",
		"redis-cli -p PORT -a hunter2/?# ping":                                    "PONG",
		"/usr/local/bin/redis-server --help":                                      "Usage: sextant server",
		"cli -h 127.0.0.1 -p SECPORT -a hunter2/?# --cluster call ADDR ping":      "PONG",
		"cli -p PORT -a hunter2/?# --cluster call echo a:b":                       "a:b",
		"-u redis://hunter2/?#@SECURE --cluster call ADDR ping":                   "PONG",
		"cli -p SECPORT --cluster check 127.0.0.1 PORT":                           "requires a password",
		"cluster status ADDR":                            "requires a password",
		"cluster status redis://:hunter2@ADDR --json":    "Check the password",
		"-a hunter2 cluster check ADDR":                  "Check the password",
		"cluster status redis://weak:hunter2@ADDR":       "Grant the command",
		"cluster status SECURE":                          "add --tls",
		"cluster status rediss://SECURE --cacert OTHER":  "not trusted",
		"cluster status rediss://SECURE TRUST":           "--cert and --key",
		"cluster status redis://:hunter2@ADDR -a other":  "conflicts",
		"cluster status redis://:hunter2%@ADDR":          "%25",
		"cluster status redis://ADDR?password=hunter2":   "parameters",
		"cluster status redis://ADDR/1":                  "database 0",
		"cluster status redis://user:hunter2":            "malformed",
		"cluster status user:hunter2@ADDR":               "scheme is missing",
		"cluster status ADDR -pass=hunter2":              "invalid argument",
		"cluster status ADDR -xahunter2":                 "unknown flag",
		"cluster status ADDR ---pass=hunter2":            "bad flag syntax",
		"cluster redis://:hunter2\"@ADDR":                "unknown command",
		"redis://:hunter2@ADDR":                          "unknown command",
		"--user weak --pass hunter2 cluster status ADDR": "Grant the command",
		"-a hunter2 status ADDR":                         "unknown",
		"-u redis://:hunter2@ADDR status":                "unknown",
		"cluster failover ADDR --force --takeover":       "--force cannot be combined with --takeover",
		"cluster status -h":                              "--watch",
		"cluster status":                                 "Usage: sextant cluster status ENTRY",
		"version --json":                                 `"redis_version"`,
		"completion bash":                                "__start_sextant",
	} {
		_, out, errs := sextant("", strings.Fields(expand(line))...)
		assert.Contains(t, out+errs, want, line)
		assert.NotContains(t, out+errs, "hunter2", line)
		assert.NotContains(t, out+errs, "Start the node", line)
	}
}
