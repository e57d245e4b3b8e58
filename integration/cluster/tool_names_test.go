//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestToolsVerifyNamesUnderTheSystemRoots(t *testing.T) {
	t.Parallel()
	authority, dir, g := tlstest.New(t), t.TempDir(), newGrid(t, 0)
	var ca string
	var ports []string
	for _, name := range []string{"localhost", "localhost", "own.example"} {
		files, port := authority.Files(t.TempDir(), name), fmt.Sprint(proc.FreePort(t))
		g.NewNode("--tls-port", port, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-auth-clients", "no").Start()
		ca, ports = files.CA, append(ports, port)
	}
	g.formOurs(0)
	expand := strings.NewReplacer("FIRST", ports[0], "OWN", ports[2], "PLAIN", g.Nodes[0].Addr(), "ROOTS", ca).Replace
	run := func(line string) string {
		p := proc.Prepare(t, proc.Words("env", "SSL_CERT_FILE="+ca, "SSL_CERT_DIR="+dir, proc.Binary(), strings.Fields(expand(line)))...)
		p.Start()
		p.Code(proc.Patience)
		return p.Out.String()
	}
	const refused = "certificate is valid for own.example, not localhost"
	for line, want := range map[string]string{
		"cli -u rediss://localhost:FIRST PING":                                                  "PONG",
		"cli -u rediss://localhost:OWN PING":                                                    refused,
		"cli -u rediss://localhost:OWN --sni own.example PING":                                  "PONG",
		"cli -u rediss://localhost:FIRST --sni own.example PING":                                "not own.example",
		"cli -u rediss://localhost:OWN --cacert ROOTS PING":                                     "PONG",
		"cluster status rediss://localhost:OWN":                                                 "--sni",
		"cluster status rediss://localhost:FIRST --sni own.example":                             "not own.example",
		"cluster prepare-stop rediss://localhost:OWN --linger 0s":                               refused,
		"cluster check rediss://localhost:FIRST":                                                refused,
		"cluster import PLAIN --from rediss://localhost:OWN --dry-run":                          "--from-sni",
		"cluster import PLAIN --from rediss://localhost:FIRST --from-sni own.example --dry-run": "not own.example",
	} {
		require.Contains(t, run(line), want, line)
	}

	g.Nodes[2].Must("CONFIG", "SET", "cluster-announce-hostname", "own.example")
	g.Await("the name is known", func() bool { return strings.Contains(g.Nodes[0].Do("CLUSTER", "NODES"), "own.example") })
	require.Equal(t, 3, strings.Count(run("cluster call rediss://localhost:FIRST PING"), "PONG"))
}
