//go:build integration

package deploy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// release is an installation of the chart. Its name contains "sextant", so it also names the objects.
type release struct {
	*standIn
	name             string
	shards, replicas int
	tls              *tls.Config // nil without TLS
	password         string
	data             ledger
}

func (r *release) install(t *testing.T, values string) {
	r.startInstall(t, chart, values)()
}

// startInstall returns a function that waits for the installation.
func (r *release) startInstall(t *testing.T, chart, values string) (wait func()) {
	t.Cleanup(r.uninstall)
	done := make(chan error, 1)
	go func() {
		_, err := r.api.run("helm", "install", r.name, chart, "--wait", "--timeout", waitLimit.String(), "--set", values)
		done <- err
	}()
	return func() {
		require.NoError(t, <-done)
		r.connect(t)
	}
}

// uninstall frees the CPU for the next release.
func (r *release) uninstall() {
	_, _ = r.api.run("kubectl", "delete", "statefulsets,jobs", "--selector=app.kubernetes.io/instance="+r.name)
}

func (r *release) connect(t *testing.T) {
	s, err := get[secret](r.api, corePath+"/secrets/"+r.name)
	require.NoError(t, err)
	r.password = string(s.Data["password"])
	addr := r.serviceAddr(t, r.name)
	r.data.connect = func() redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, Password: r.password, Dialer: r.dial,
			ClusterStateReloadInterval: time.Second})
	}
	r.awaitHealthy(t)
}

func (r *release) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	addr = r.network.resolve(addr)
	if _, err := netip.ParseAddrPort(addr); err != nil {
		return nil, fmt.Errorf("%s is not published", addr)
	}
	plain := &net.Dialer{Timeout: time.Second}
	if r.tls == nil {
		return plain.DialContext(ctx, network, addr)
	}
	return (&tls.Dialer{NetDialer: plain, Config: r.tls}).DialContext(ctx, network, addr)
}

func (r *release) upgrade(t *testing.T, values string) {
	r.api.must(t, "helm", "upgrade", r.name, chart, "--reuse-values", "--wait", "--timeout", waitLimit.String(), "--set", values)
	r.api.must(t, "kubectl", "rollout", "status", "statefulset", r.name, "--timeout", waitLimit.String())
	r.awaitHealthy(t)
}

func (r *release) serviceAddr(t *testing.T, name string) string {
	svc, err := get[service](r.api, corePath+"/services/"+name)
	require.NoError(t, err)
	return fmt.Sprintf("%s:%d", svc.Spec.ClusterIP, svc.Spec.Ports[0].Port)
}

func (r *release) pods(t *testing.T) []pod {
	pods, err := list[pod](r.api, corePath+"/pods?labelSelector=app.kubernetes.io/component=server,app.kubernetes.io/instance="+r.name)
	require.NoError(t, err)
	return pods
}

func addresses(pods []pod) (ips []string) {
	for _, p := range pods {
		ips = append(ips, p.Status.PodIP)
	}
	return ips
}

func isReady(p pod) bool {
	return p.Metadata.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

func (r *release) do(addr string, argv ...string) string {
	return proc.Text(proc.Send(addr, client.Options{Password: r.password, TLS: r.tls}, argv)[0])
}

// awaitHealthy waits until all Pods are ready and are the members of a healthy cluster of the expected shape.
func (r *release) awaitHealthy(t *testing.T) (status members.ClusterStatus) {
	t.Helper()
	args := []string{"cluster", "status", "127.0.0.1:6379", "--json"}
	if r.tls != nil {
		args = append(args, "--tls", "--cacert=/tls/ca.crt", "--cert=/tls/tls.crt", "--key=/tls/tls.key")
	}
	var last string
	healthy := proc.Poll(waitLimit, func() bool {
		pods := r.pods(t)
		if len(pods) != r.shards*(1+r.replicas) || slices.ContainsFunc(pods, func(p pod) bool { return !isReady(p) }) {
			last = fmt.Sprintf("%+v", addresses(slices.DeleteFunc(pods, isReady))) + " are not ready, or the number of Pods is wrong"
			return false
		}
		out, _ := r.worker(pods[0]).started.Load().command(args...).Output() // as kubectl exec would
		last, status = string(out), members.ClusterStatus{}
		if json.Unmarshal(out, &status) != nil || status.State != "healthy" || len(status.Nodes) != len(pods) {
			return false
		}
		copies := map[int]int{}
		for _, n := range status.Nodes {
			copies[n.Shard]++
		}
		return !slices.ContainsFunc(status.Nodes, func(n members.NodeStatus) bool { return n.Shard == 0 || copies[n.Shard] != 1+r.replicas })
	})
	require.True(t, healthy, "the cluster did not become healthy: %s", last)
	return status
}

// shard returns the Pods of the first shard's primary and replica.
func (r *release) shard(t *testing.T) (primary, replica pod) {
	nodes, pods := r.awaitHealthy(t).Nodes, r.pods(t)
	podOf := func(n members.NodeStatus) pod {
		i := slices.Index(addresses(pods), strings.TrimSuffix(n.Addr, ":6379"))
		require.GreaterOrEqual(t, i, 0, "no Pod has the address %s", n.Addr)
		return pods[i]
	}
	return podOf(nodes[0]), podOf(nodes[1])
}

// replicatedPrimary returns a primary once its replica has all writes, so that a crash may lose none.
func (r *release) replicatedPrimary(t *testing.T) pod {
	primary, replica := r.shard(t)
	offset := func(p pod) string {
		return proc.Field(r.do(p.Status.PodIP+":6379", "INFO", "replication"), "master_repl_offset")
	}
	await(t, "the replica has all writes", func() bool { return offset(primary) == offset(replica) })
	return primary
}

func (r *release) assertZonesDiffer(t *testing.T) {
	placed := map[string]bool{}
	for _, n := range r.awaitHealthy(t).Nodes {
		place := fmt.Sprint("shard ", n.Shard, " in ", n.Zone)
		assert.NotEmpty(t, n.Zone)
		assert.False(t, placed[place], "two copies of %s", place)
		placed[place] = true
	}
}

func (r *release) evict(p pod) error {
	_, err := r.api.request(http.MethodPost, corePath+"/pods/"+p.Metadata.Name+"/eviction",
		fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, p.Metadata.Name))
	return err
}

func (r *release) assertReplaced(t *testing.T, old ...pod) {
	current := addresses(r.pods(t))
	for _, ip := range addresses(old) {
		assert.NotContains(t, current, ip)
	}
}

func (r *release) rollingUpdate(t *testing.T) {
	before := r.pods(t)
	r.data.writeDuring(t, func() { r.upgrade(t, "config.slowlog-max-len=77") })
	r.assertReplaced(t, before...)
	for _, ip := range addresses(r.pods(t)) {
		assert.Equal(t, "[slowlog-max-len 77]", r.do(ip+":6379", "CONFIG", "GET", "slowlog-max-len"))
	}
}

func (r *release) scale(t *testing.T, shards int) {
	before := addresses(r.pods(t))
	r.shards = shards
	r.data.writeDuring(t, func() { r.upgrade(t, fmt.Sprint("shards=", shards)) })
	after := addresses(r.pods(t))
	kept := min(len(before), len(after))
	assert.Equal(t, before[:kept], after[:kept], "scaling restarts no Pod")
	r.awaitSettled(t)
	for _, n := range r.awaitHealthy(t).Nodes {
		if n.Role == "primary" {
			assert.InDelta(t, 16384/shards, n.SlotCount, 2)
		}
	}
	r.assertZonesDiffer(t)
}

func (r *release) useEndpoint(t *testing.T) {
	addr := r.serviceAddr(t, r.name+"-endpoint")
	for _, key := range r.data.acked[:20] {
		assert.Equal(t, valueOf(key), r.do(addr, "GET", key))
	}
}

// scenario runs a step, and then requires a healthy cluster with every acknowledged write.
func (r *release) scenario(t *testing.T, name string, step func(*testing.T)) {
	passed := t.Run(name, func(t *testing.T) {
		step(t)
		r.awaitHealthy(t)
		r.data.verify(t)
	})
	if !passed {
		t.FailNow()
	}
}

func TestChartOnKubernetes(t *testing.T) {
	t.Parallel()
	if !isolated(t, "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm") {
		return
	}
	s := startStandIn(t, startControlPlane(t))
	t.Run("one shard", func(t *testing.T) { testOneShard(t, s) })
	t.Run("volumes", func(t *testing.T) { testWithVolumes(t, s) })
	t.Run("TLS without volumes", func(t *testing.T) { testWithoutVolumes(t, s) })
}

func testWithVolumes(t *testing.T, s *standIn) {
	r := &release{standIn: s, name: "sextant-disk", shards: 3, replicas: 1}
	r.install(t, "failureDomain=zone,backup.existingClaim=backups,backup.keep=1,monitoring.serviceMonitor=true,monitoring.alertRules=true")
	r.data.fill(t, 50000)

	r.scenario(t, "install", func(t *testing.T) {
		r.assertZonesDiffer(t)
		addr := r.serviceAddr(t, r.name)
		assert.Equal(t, "[maxmemory 1288490188]", r.do(addr, "CONFIG", "GET", "maxmemory"))
		assert.Contains(t, r.do(addr, "CONFIG", "GET", "availability-zone"), " zone-")
		assert.Contains(t, proc.Text(proc.Send(addr, client.Options{}, []string{"PING"})[0]), "NOAUTH")
		r.api.must(t, "helm", "test", r.name)
	})
	r.scenario(t, "endpoint", r.useEndpoint)
	r.scenario(t, "upgrade", r.rollingUpdate)
	r.scenario(t, "eviction", func(t *testing.T) {
		primary, replica := r.shard(t)
		r.data.writeDuring(t, func() {
			await(t, "the budget allows an eviction", func() bool { return r.evict(primary) == nil })
			assert.ErrorContains(t, r.evict(replica), "disruption budget")
			r.awaitHealthy(t)
		})
		r.assertReplaced(t, primary)
	})
	r.scenario(t, "lost volume", func(t *testing.T) {
		primary := r.replicatedPrimary(t)
		id := r.do(primary.Status.PodIP+":6379", "CLUSTER", "MYID")
		r.api.must(t, "kubectl", "delete", "pvc", "data-"+primary.Metadata.Name, "--wait=false")
		r.api.must(t, "kubectl", "delete", "pod", primary.Metadata.Name, "--force")
		r.data.writeDuring(t, func() {
			for _, n := range r.awaitHealthy(t).Nodes {
				assert.NotEqual(t, id, n.ID)
			}
		})
	})
	r.scenario(t, "all addresses change", func(t *testing.T) {
		before := r.pods(t)
		for _, p := range before {
			r.api.must(t, "kubectl", "cordon", p.Spec.NodeName) // so that no old Pod meets a new one
		}
		r.api.must(t, "kubectl", "delete", "pods", "--selector=app.kubernetes.io/component=server")
		r.api.must(t, "kubectl", "uncordon", "--selector=kubernetes.io/hostname")
		r.awaitHealthy(t)
		r.assertReplaced(t, before...)
	})
	r.scenario(t, "scale up", func(t *testing.T) { r.scale(t, 4) })
	r.scenario(t, "scale down", func(t *testing.T) { r.scale(t, 3) })
	r.scenario(t, "scale up onto used volumes", func(t *testing.T) { r.scale(t, 4) })
	r.scenario(t, "backup", func(t *testing.T) {
		for _, job := range []string{"first", "second"} {
			r.api.must(t, "kubectl", "create", "job", job, "--from=cronjob/"+r.name+"-backup")
			r.api.must(t, "kubectl", "wait", "--for=condition=Complete", "job/"+job, "--timeout", waitLimit.String())
		}
		dir, err := r.claimDir("backups")
		require.NoError(t, err)
		backups, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, backups, 1)
		info, err := backup.VerifyBackup(t.Context(), session.Options{}, filepath.Join(dir, backups[0].Name()))
		require.NoError(t, err)
		assert.GreaterOrEqual(t, int(info.Keys), len(r.data.acked))
	})
}

func testWithoutVolumes(t *testing.T, s *standIn) {
	ca := tlstest.New(t)
	files := ca.Files(t.TempDir(), "sextant")
	s.api.must(t, "kubectl", "create", "secret", "generic", "tls",
		"--from-file=tls.crt="+files.Cert, "--from-file=tls.key="+files.Key, "--from-file=ca.crt="+files.CA)
	r := &release{standIn: s, name: "sextant-memory", shards: 3, replicas: 1, tls: ca.Config("sextant")}
	r.install(t, `persistence.enabled=false,tls.existingSecret=tls,auth.password=--a "b" $c`)
	r.data.fill(t, 50000)

	r.scenario(t, "install", func(t *testing.T) {
		r.assertZonesDiffer(t)
		r.api.must(t, "helm", "test", r.name)
	})
	r.scenario(t, "endpoint", r.useEndpoint)
	r.scenario(t, "upgrade", r.rollingUpdate)
	r.scenario(t, "pod deletion", func(t *testing.T) {
		primary, _ := r.shard(t)
		r.data.writeDuring(t, func() {
			r.api.must(t, "kubectl", "delete", "pod", primary.Metadata.Name)
			r.awaitHealthy(t)
		})
		r.assertReplaced(t, primary)
	})
	r.scenario(t, "container crash", func(t *testing.T) {
		// The container keeps its address and nodes.conf, but has no data.
		w := r.worker(r.replicatedPrimary(t))
		w.crash <- struct{}{}
		await(t, "the container restarts", func() bool { return w.restarts.Load() == 1 })
	})
	r.scenario(t, "scale down to one shard", func(t *testing.T) { r.scale(t, 1) })
}
