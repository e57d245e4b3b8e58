package main

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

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

func TestUpDryRunCreatesNothing(t *testing.T) {
	dir := t.TempDir() + "/up"
	out, _ := must(t, "cluster", "up", "--dry-run", "--dir", dir, "-p", strconv.Itoa(sixPorts(t)))
	assert.Contains(t, out, "create a cluster of 3 shards")
	assert.NoDirExists(t, dir)
}

func TestRepliesStayText(t *testing.T) {
	bulk := func(s string) resp.Value { return resp.Value{Kind: resp.KindBulk, Str: []byte(s)} }
	v := admin.Value{Kind: resp.KindArray, Elems: []resp.Value{bulk("a\r\nb\r\n"), bulk("\x1b\xff"), {Kind: resp.KindNull}, {Kind: resp.KindInt, Int: 7}, {Kind: resp.KindArray}}}
	assert.Equal(t, []string{"1) a", "   b", `2) "\x1b\xff"`, "3) (nil)", "4) 7", "5) (empty array)"}, v.Lines(printable))
	encoded, err := v.MarshalJSON()
	assert.NoError(t, err)
	assert.JSONEq(t, `["a\r\nb\r\n", {"base64": "G/8="}, null, 7, []]`, string(encoded))
}

func TestPackagedConfigurationStartsWithEveryExample(t *testing.T) {
	t.Parallel()
	ports := proc.FreePorts(t, 2)
	server := proc.Prepare(t, "sh", "-c", `sed "s/^#\([a-z]\)/\1/; s|/var/lib/sextant|$1|" ../../scripts/packaging/redis.conf >"$1/redis.conf" &&
		exec "$0" server "$1/redis.conf" --port "$2" --http-port "$3"`, proc.Binary(), t.TempDir(), strconv.Itoa(ports[0]), strconv.Itoa(ports[1]))
	server.Serve(proc.Patience, func() bool {
		info, _ := callWithPassword(ports[0], "PASSWORD", "INFO")
		return strings.Contains(info, "cluster_enabled:1") && strings.Contains(info, "aof_enabled:1")
	})
}
