//go:build integration

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile("../../" + path)
	require.NoError(t, err)
	return string(text)
}

type prometheus struct {
	t    *testing.T
	addr string
}

// startPrometheus scrapes the nodes and evaluates the shipped rules without their delays.
func startPrometheus(t *testing.T, program string, nodes []*node, sentinel *node) prometheus {
	var targets []string
	for _, n := range nodes {
		targets = append(targets, strconv.Quote(n.http))
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"alerts.yml": regexp.MustCompile(`for: \d+[smh]\n`).ReplaceAllString(readFile(t, "scripts/monitoring/alerts.yml"), "for: 0s\n"),
		"prometheus.yml": fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 500ms}\nrule_files: [alerts.yml]\n"+
			"scrape_configs: [{job_name: sextant, static_configs: [{targets: [%s]}]}, {job_name: sextant-sentinel, static_configs: [{targets: [%q]}]}]\n",
			strings.Join(targets, ", "), sentinel.http),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	p := prometheus{t, "127.0.0.1:" + strconv.Itoa(proc.FreePort(t))}
	proc.Prepare(t, program, "--config.file", dir+"/prometheus.yml", "--storage.tsdb.path", dir+"/data", "--web.listen-address", p.addr).
		Serve(proc.Patience, func() bool { return proc.Listens(p.addr) })
	return p
}

// await waits until the query returns data.
func (p prometheus) await(query string) {
	p.t.Helper()
	eventually(p.t, func(c *assert.CollectT) {
		_, body := get(c, p.addr+"/api/v1/query?query="+url.QueryEscape(query))
		require.Contains(c, body, `"value":`, query)
		require.NotContains(c, body, `"NaN"`, query)
	})
}

func (p prometheus) awaitAlerts(names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.await(`ALERTS{alertstate="firing", alertname="Sextant` + name + `"}`)
	}
}

func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal([]byte(readFile(t, "scripts/monitoring/dashboard.json")), &dashboard))
	variables := strings.NewReplacer("$job", "sextant", "$instance", ".*", "$__rate_interval", "5m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	require.NotEmpty(t, queries)
	return queries
}

func TestPrometheusWatchesACluster(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("no prometheus (scripts/test.sh installs it)")
	}
	var nodes []*node
	cluster := proc.NewCluster(t, "--save", "", "--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "4000",
		"--cluster-consistency", "strict", "--cluster-strict-min-in-sync", "1", "--appendonly", "yes")
	for range 6 {
		nodes = append(nodes, withHTTP(cluster.NewNode()))
	}
	monitored := proc.NewNode(t, "--save", "").Start()
	sentinel := startSentinel(t, monitored)
	p := startPrometheus(t, program, nodes, sentinel)
	cluster.Create(1)

	p.await("sum(up) == 7 and sum(sextant_ready) == 7")
	owner := func() (i int) {
		eventually(t, func(c *assert.CollectT) {
			for j, n := range nodes {
				if n.Do("SET", "key", "1") == "OK" {
					i = j
					return
				}
			}
			c.Errorf("no node accepts the write")
		})
		return i
	}
	owner()
	nodes[0].Do("NOSUCHCOMMAND")
	p.await("sum(sextant_db_keys) == 2 and sum(sextant_is_primary) == 3 and sum(sextant_cluster_owned_slots) == 16384")
	p.await(`min(sextant_cluster_quorum_margin) > 0 and min(sextant_cluster_survives_failure{domain="node"}) == 1`)
	owner() // a rate needs a change between two scrapes
	nodes[0].Must("MARKBACKUP", time.Now().Unix())
	for _, query := range dashboardQueries(t) {
		p.await(query)
	}
	documented := readFile(t, "scripts/monitoring/alerts.yml") + readFile(t, "docs/reference/monitoring.md")
	for _, name := range regexp.MustCompile(`sextant_\w+`).FindAllString(documented, -1) {
		p.await(name + " or " + name + "_count")
	}
	// Alerts about past events are left out: a stall of the test machine can cause such an event.
	p.await(`absent(ALERTS{severity="critical"} or ALERTS{alertname=~"Sextant(Node.*|NoFailureTolerance|Replication.*|MemoryNearLimit|BackupTooOld)"})`)

	full := nodes[owner()]
	full.Must("CONFIG", "SET", "maxmemory", "1", "notify-keyspace-events", "Kg")
	for _, n := range nodes {
		n.Must("MARKBACKUP", 1)
	}
	monitored.Kill()
	p.awaitAlerts("WritesRefused", "SettingsDiffer", "BackupTooOld", "SentinelPrimaryDown", "SentinelCannotFailOver")
	full.Must("CONFIG", "SET", "maxmemory", "0")

	kill := func(i int) {
		nodes[i].Kill()
		nodes = slices.Delete(nodes, i, i+1)
	}
	for _, n := range nodes { // a scrape may predate a replica's removal from its in-sync set
		n.await("/metrics", 200, `sextant_cluster_survives_failure{domain="node"} 1`)
	}
	kill(owner())
	p.awaitAlerts("NodeDown", "NodeFailed", "Failover", "NoFailureTolerance")

	kill(owner())
	p.awaitAlerts("SlotsFailed", "ClusterDown")
	for _, n := range nodes {
		n.await("/readyz", 503, "")
		n.await("/livez", 200, "ok")
	}

	cluster.Kill(cluster.Running()...)
	p.await(`ALERTS{alertstate="firing", alertname="SextantClusterUnreachable", severity="critical", job="sextant"}`)
}

func TestMemoryAlertExemptsOnlyStandbysThatCanEvict(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("no prometheus (scripts/test.sh installs it)")
	}
	standby := func(percent, evicts int) *node {
		exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			_, _ = fmt.Fprintf(w, "sextant_is_primary 1\nsextant_standby_read_only 1\nsextant_memory_max_bytes 100\n"+
				"sextant_memory_used_bytes %d\nsextant_eviction_enabled %d\n", percent, evicts)
		}))
		t.Cleanup(exporter.Close)
		return &node{http: exporter.Listener.Addr().String()}
	}
	cache, overfullCache, queue := standby(101, 1), standby(105, 1), standby(95, 0)
	p := startPrometheus(t, program, []*node{cache, overfullCache, queue}, standby(0, 0))
	alert := func(n *node) string {
		return fmt.Sprintf(`ALERTS{alertname="SextantMemoryNearLimit", instance=%q}`, n.http)
	}
	p.await(fmt.Sprintf("count_over_time(sextant_is_primary{instance=%q}[1m]) > 2", cache.http))
	p.await(alert(queue))
	p.await(alert(overfullCache))
	p.await("absent(" + alert(cache) + ")")
}
