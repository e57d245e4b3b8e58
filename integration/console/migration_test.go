//go:build integration

package console_test

import (
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func (n *node) metrics() string {
	r, err := http.NewRequestWithContext(n.T.Context(), http.MethodGet, n.url+"/metrics", nil)
	require.NoError(n.T, err)
	reply, err := http.DefaultClient.Do(r)
	require.NoError(n.T, err)
	defer func() { _ = reply.Body.Close() }()
	body, err := io.ReadAll(reply.Body)
	require.NoError(n.T, err)
	return string(body)
}

func TestKeysCountOnceDuringAtomicMigration(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 0, client.Options{}, nil)
	source := write(t, nodes, "EVAL", "for i = 1, 5000 do redis.call('SETEX', KEYS[1]..i, 9999, ('v'):rep(200)) end", "1", "{b}")
	target := write(t, nodes, "GET", "c")
	const slot = "3300" // of {b}
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.ID, "RATE", "1000")
	proc.Await(t, "the target has imported keys", func() bool { return strings.Contains(target.Must("INFO", "keyspace"), "db0:") })
	target.Must("CLIENT", "PAUSE", "600000", "WRITE") // stalls the migration

	inConsole := 0
	for _, r := range fetch[[]result[struct{ Keys map[string]int }]](source.login("", ""), "stats", request{}) {
		inConsole += r.Data.Keys["0"]
	}
	assert.Equal(t, 5000, inConsole, "console")

	out, err := exec.CommandContext(t.Context(), proc.Binary(), "cluster", "status", source.Addr(), "--json").Output()
	var status struct{ Nodes []struct{ Keys int } }
	require.NoError(t, json.Unmarshal(out, &status), "%v", err) // the exit status depends on the cluster's health
	inStatus := 0
	for _, n := range status.Nodes {
		inStatus += n.Keys
	}
	assert.Equal(t, 5000, inStatus, "cluster status")

	for n, want := range map[*node]string{source: "5000", target: "0"} {
		assert.Contains(t, n.Must("INFO", "keyspace"), "db0:keys="+want+",expires="+want+",")
		for _, name := range []string{"sextant_db_keys", "sextant_db_expiring_keys"} {
			_, rest, _ := strings.Cut(n.metrics(), name+`{db="0"} `)
			got, _, _ := strings.Cut(rest, "\n")
			assert.Equal(t, want, got, name)
		}
	}
	assert.NotContains(t, target.Must("INFO", "keysizes"), "db0")
}
