//go:build integration

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

type overview struct {
	Status   string
	Findings []members.Finding
	Nodes    []struct {
		ID    string
		Shard int `json:"shard_number"`
	}
}

func (n *node) overview(t require.TestingT) (o overview) {
	r, err := (&http.Client{Timeout: proc.Patience}).Post("http://"+n.http+"/api/overview", "application/json", strings.NewReader("{}"))
	require.NoError(t, err)
	defer func() { _ = r.Body.Close() }()
	require.NoError(t, json.NewDecoder(r.Body).Decode(&o))
	return o
}

func TestAllViewsGiveOneVerdict(t *testing.T) {
	t.Parallel()
	var nodes []*node
	cluster := proc.NewCluster(t, "--save", "", "--repl-diskless-sync-delay", "0")
	for range 6 {
		nodes = append(nodes, withHTTP(cluster.NewNode()))
	}
	cluster.Nodes[0], cluster.Nodes[2] = cluster.Nodes[2], cluster.Nodes[0] // slots do not follow the order of addresses
	cluster.Create(1)
	entry, primary := nodes[1], nodes[0]
	var replica *node
	for _, n := range nodes {
		if n.Replicates(primary.Node) {
			replica = n
		}
	}

	// expect waits for a state and a finding in status and the console of entry, and in the metrics of subject unless that is nil.
	expect := func(state, code string, subject *node) (status members.ClusterStatus) {
		t.Helper()
		eventually(t, func(c *assert.CollectT) {
			out, err := exec.Command(proc.Binary(), "cluster", "status", entry.Addr(), "--json").Output()
			require.NoError(c, err)
			status = members.ClusterStatus{}
			require.NoError(c, json.Unmarshal(out, &status))
			console := entry.overview(c)
			require.Equal(c, []string{state, state}, []string{status.State, console.Status}, "%v %v", status.Findings, console.Findings)
			require.Contains(c, fmt.Sprint(status.Findings), code)
			require.Contains(c, fmt.Sprint(console.Findings), code)
			text, err := proc.Run(proc.Binary(), "cluster", "check", entry.Addr())
			require.Equal(c, state == "healthy", err == nil, text)
		})
		if subject != nil {
			subject.await("/metrics", 200, `sextant_health_state{state="`+state+`"} 1`)
		}
		return status
	}

	status := expect("healthy", "", primary)
	for _, n := range entry.overview(t).Nodes {
		for _, s := range status.Nodes {
			assert.True(t, s.ID != n.ID || s.Shard == n.Shard, "shard number of %s", s.Addr)
		}
	}

	primary.Must("CONFIG", "SET", "maxmemory", "1")
	expect("down", "writes-refused-oom", primary)
	primary.Must("CONFIG", "SET", "maxmemory", "0")

	replica.Must("CONFIG", "SET", "maxmemory", "1")
	expect("degraded", "replica-too-small", replica)
	replica.Must("CONFIG", "SET", "maxmemory", "0", "maxmemory-policy", "allkeys-lru")
	replica.Must("ACL", "SETUSER", "app", "on", ">secret")
	status = expect("healthy", "users-differ", nil)
	assert.Regexp(t, `maxmemory-policy differs.*"allkeys-lru" on `+replica.Addr()+`;.*ACL user "app" differs`, status.Warnings)

	replica.Stop()
	replica.Directives = append(replica.Directives, "--cluster-identity-login", "no", "--masteruser", "unknown", "--masterauth", "wrong")
	replica.Start()
	status = expect("degraded", "replica-never-synchronized", replica)
	assert.Contains(t, fmt.Sprint(status.Advice), "masterauth")
}

func TestCertificateExpiryIsReported(t *testing.T) {
	t.Parallel()
	files := tlstest.New(t).Files(t.TempDir(), "node") // valid for an hour
	n := start(t, "--tls-port", fmt.Sprint(proc.FreePort(t)), "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA)
	assert.InDelta(t, 1801, n.Number("tls_server_cert_expires_in_seconds"), 1800)
	n.await("/metrics", 200, `sextant_tls_cert_expires_in_seconds{role="ca"} `)
	n.await("/metrics", 200, `sextant_health_findings{code="certificate-expiring",severity="warning"} 2`)
}
