//go:build integration

package deploy

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// quick omits the pause between two Pods of a rolling update.
const quick = "minReadySeconds=0,"

// TestOperationsOnKubernetes runs each operation on a release of its own.
func TestOperationsOnKubernetes(t *testing.T) {
	t.Parallel()
	if soak.Enabled() {
		proc.PreviousRelease(t) // the build may need the network
	}
	if !isolated(t, "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm") {
		return
	}
	s := startStandIn(t, startControlPlane(t))
	for _, c := range []struct {
		name             string
		shards, replicas int
		run              func(*release, *testing.T)
	}{
		{"wrong-install", 3, 1, (*release).repairWrongInstall},
		{"unready", 1, 0, (*release).keepUnreadyPods},
		{"stale-dns", 2, 0, (*release).ignoreStaleDNS},
		{"secrets", 2, 1, (*release).changeSecrets},
		{"old-chart", 3, 1, func(r *release, t *testing.T) { r.upgradeOldChart(t, "persistence.enabled=true") }},
		{"old-chart-memory", 3, 1, func(r *release, t *testing.T) { r.upgradeOldChart(t, "persistence.enabled=false") }},
		{"grow-volumes", 2, 1, (*release).growVolumes},
		{"generated-password", 1, 0, (*release).keepGeneratedPassword},
		{"rollback", 3, 1, (*release).undoScaleOut},
		{"failed-upgrade", 3, 0, (*release).supersedeFailedUpgrade},
		{"template", 2, 0, (*release).scaleByTemplate},
		{"cache", 3, 0, (*release).restartCache},
		{"one-shard", 1, 1, (*release).failOverOneShard},
		{"slow-disk", 3, 1, (*release).formWithSlowDisk},
		{"drain", 3, 1, (*release).drainNodes},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.run(&release{standIn: s, name: "sextant-" + c.name, shards: c.shards, replicas: c.replicas}, t)
		})
	}
}

func (r *release) values(more ...string) string {
	return quick + strings.Join(append(more, fmt.Sprintf("shards=%d,replicasPerShard=%d", r.shards, r.replicas)), ",")
}

// underLoad runs a step while a client writes, and then requires a healthy cluster with every acknowledged write.
func (r *release) underLoad(t *testing.T, name string, step func(*testing.T)) {
	r.scenario(t, name, func(t *testing.T) {
		r.data.fill(t, 2000)
		r.data.writeDuring(t, func() {
			step(t)
			r.awaitHealthy(t)
		})
	})
}

func (r *release) clusterInfo(p pod, field string) string {
	return proc.Field(r.do(p.Status.PodIP+":6379", "CLUSTER", "INFO"), field)
}

// tool runs sextant cluster in the first Pod.
func (r *release) tool(t *testing.T, args ...string) (string, error) {
	out, err := r.worker(r.pods(t)[0]).started.Load().command(append(append([]string{"cluster"}, args...), "127.0.0.1:6379")...).CombinedOutput()
	return string(out), err
}

func (r *release) mustTool(t *testing.T, args ...string) string {
	out, err := r.tool(t, args...)
	require.NoError(t, err, out)
	return out
}

func (r *release) awaitSettled(t *testing.T) {
	r.awaitHealthy(t)
	first := r.pods(t)[0]
	await(t, "the shape has settled", func() bool { return r.clusterInfo(first, "cluster_shape_state") == "settled" })
	assert.Equal(t, fmt.Sprint(r.shards), r.clusterInfo(first, "cluster_shape_shards"))
}

// repairPlacement permits the slot moves that separate the copies of a shard in a cluster without a spare node.
func (r *release) repairPlacement(t *testing.T) {
	r.mustTool(t, "shape", "--shards", fmt.Sprint(r.shards), "--replicas", fmt.Sprint(r.replicas), "--yes")
}

// awaitOutput returns the worker of a Pod once its log has the text.
func (r *release) awaitOutput(t *testing.T, ordinal int, text string) (w *podWorker) {
	await(t, "a Pod logs "+text, func() bool {
		p, _ := get[pod](r.api, fmt.Sprintf("%s/pods/%s-%d", corePath, r.name, ordinal))
		w = r.worker(p)
		return w != nil && strings.Contains(w.log.String(), text)
	})
	return w
}

func (r *release) upgradeRecreatesPods(t *testing.T) bool {
	return strings.Contains(r.api.must(t, "helm", "upgrade", r.name, chart, "--reuse-values", "--dry-run=server"), "recreate.yaml")
}

// keepUnreadyPods has Pods that all run but have never been ready, as while they load after an outage.
func (r *release) keepUnreadyPods(t *testing.T) {
	t.Cleanup(r.uninstall)
	r.api.must(t, "helm", "install", r.name, chart, "--no-hooks", "--set", r.values("clusterDomain=wrong.invalid"))
	r.api.must(t, "kubectl", "wait", "--for=create", "pod/"+r.name+"-0", "--timeout", waitLimit.String())
	r.api.must(t, "kubectl", "wait", "--for=jsonpath={.status.containerStatuses[0].state.running.startedAt}", "pod/"+r.name+"-0", "--timeout", waitLimit.String())
	require.False(t, isReady(r.pods(t)[0]))
	assert.False(t, r.upgradeRecreatesPods(t))
}

func (r *release) repairWrongInstall(t *testing.T) {
	t.Cleanup(r.uninstall)
	_, err := r.api.run("helm", "install", r.name, chart, "--wait", "--timeout=5s", "--set", r.values("image.tag=missing"))
	require.Error(t, err)
	for _, policy := range []string{"Delete", "Retain"} {
		r.api.must(t, "kubectl", "patch", "statefulset", r.name, "--patch", `{"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "`+policy+`"}}}`)
		assert.Equal(t, policy == "Retain", r.upgradeRecreatesPods(t), policy)
	}
	// Three of these six Pods fit the Nodes.
	_, err = r.api.run("helm", "upgrade", r.name, chart, "--wait", "--timeout=20s", "--set", quick+"resources.requests.cpu=40")
	require.Error(t, err)
	var running *podWorker
	await(t, "the Pods that fit wait for the others", func() bool {
		for _, p := range r.pods(t) {
			running = r.worker(p)
			if running != nil && strings.Contains(running.log.String(), "3 of 6 nodes are present") {
				return true
			}
		}
		return false
	})
	advice, err := running.started.Load().command("cluster", "check", "127.0.0.1:6379").CombinedOutput()
	assert.Error(t, err)
	assert.NotContains(t, string(advice), "cluster fix")

	r.api.must(t, "helm", "upgrade", r.name, chart, "--wait", "--timeout", waitLimit.String(), "--set", r.values())
	r.connect(t)
	r.underLoad(t, "a later upgrade keeps the Pods", func(t *testing.T) {
		before := addresses(r.pods(t))
		r.upgrade(t, "networkPolicy.enabled=true")
		assert.Equal(t, before, addresses(r.pods(t)))
	})

	for _, p := range r.pods(t) {
		require.NoError(t, syscall.Kill(int(r.worker(p).pid.Load()), syscall.SIGSTOP))
		defer func() { _ = syscall.Kill(int(r.worker(p).pid.Load()), syscall.SIGCONT) }()
	}
	await(t, "no Pod is ready", func() bool {
		return r.api.must(t, "kubectl", "get", "statefulset", r.name, "--output=jsonpath={.status.readyReplicas}") == ""
	})
	assert.False(t, r.upgradeRecreatesPods(t), "an upgrade during an outage keeps the Pods")
	r.api.must(t, "kubectl", "delete", "service", r.name) // unlike a real Service without ready Pods, the stand-in's accepts connections
	_, err = r.api.run("helm", "upgrade", r.name, chart, "--reuse-values", "--timeout=90s", "--set", "shards=2")
	assert.ErrorContains(t, err, "pre-upgrade hooks failed", "a scale-in during an outage is refused")
	assert.Equal(t, "1", r.api.must(t, "kubectl", "get", "job", r.name+"-scale", "--output=jsonpath={.status.failed}"))
}

func (r *release) ignoreStaleDNS(t *testing.T) {
	r.install(t, r.values("auth.password=same"))
	r.underLoad(t, "install a neighbour", func(t *testing.T) {
		neighbour := &release{standIn: r.standIn, name: "sextant-neighbour", shards: 2}
		r.staleDNS.Store(new(r.pods(t)[0].Status.PodIP + " sextant-neighbour-headless." + namespace + ".svc.cluster.local"))
		installed := neighbour.startInstall(t, chart, neighbour.values("auth.password=same"))
		neighbour.awaitOutput(t, 0, "its cluster-name is")
		neighbour.awaitOutput(t, 1, "its cluster-name is")
		r.staleDNS.Store(nil)
		installed()
		assert.Equal(t, "0", neighbour.do(neighbour.serviceAddr(t, neighbour.name+"-endpoint"), "DBSIZE"))
		assert.Contains(t, neighbour.mustTool(t, "status"), " sextant-neighbour-1 ")
	})
}

func (r *release) changeSecrets(t *testing.T) {
	r.api.must(t, "kubectl", "create", "secret", "generic", "acl", "--from-literal=users.acl=user app on >one +ping")
	r.install(t, r.values("auth.password=old,auth.aclSecret=acl,serviceAccount.create=true",
		"extraVolumes[0].name=extra,extraVolumes[0].secret.secretName=acl,extraVolumeMounts[0].name=extra,extraVolumeMounts[0].mountPath=/extra"))
	accepts := func(p pod, user, password string) bool {
		return proc.Text(proc.Send(p.Status.PodIP+":6379", client.Options{}, []string{"AUTH", user, password})[0]) == "OK"
	}
	r.data.fill(t, 20)
	keys := r.data.acked
	readEverywhere := func(t *testing.T) {
		for _, p := range r.pods(t) {
			for _, key := range keys {
				require.Equal(t, valueOf(key), r.do(p.Status.PodIP+":6380", "GET", key), p.Metadata.Name)
			}
		}
	}
	r.underLoad(t, "the kubelets update in turn", func(t *testing.T) {
		r.upgrade(t, "auth.password=new")
		r.api.must(t, "kubectl", "patch", "secret", "acl", "--patch", `{"stringData": {"users.acl": "user app on >two +ping"}}`)
		for _, p := range r.pods(t) {
			require.NoError(t, r.worker(p).refreshSecrets())
			await(t, "the node reloads", func() bool { return accepts(p, "default", "new") && accepts(p, "app", "two") })
			readEverywhere(t)
		}
	})
	r.connect(t)
	r.underLoad(t, "a shard restarts", func(t *testing.T) {
		primary, replica := r.shard(t)
		for _, p := range []pod{replica, primary} {
			r.api.must(t, "kubectl", "delete", "pod", p.Metadata.Name)
			r.awaitHealthy(t)
		}
		assert.Contains(t, r.worker(primary).log.String(), "is ready to stop", "the preStop hook has the new password")
		readEverywhere(t)
	})
}

// oldChart returns the directory of the previous release's chart.
func oldChart(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, shell(`cd ../..; git archive "$(sed -n '$s/.* //p' scripts/releases.txt)" scripts | tar -x --no-same-owner -C "$1"`, dir))
	return dir + "/scripts/helm/sextant"
}

func (r *release) keepGeneratedPassword(t *testing.T) {
	apply := func(chart string) error {
		text, err := offlineHelm(t, "template", r.name, chart, "--namespace", namespace, "--set=auth.password=", "--show-only", "templates/secret.yaml")
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "secret.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		_, err = r.api.run("kubectl", "apply", "--filename", file)
		return err
	}
	for _, first := range []string{chart, oldChart(t)} {
		require.NoError(t, apply(first))
		require.ErrorContains(t, apply(chart), "immutable")
		r.api.must(t, "kubectl", "delete", "secret", r.name)
	}
}

// growVolumes follows the manual. The stand-in has no driver that would resize the volumes.
func (r *release) growVolumes(t *testing.T) {
	_, err := r.api.request(http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses",
		`{"metadata": {"name": "growing"}, "provisioner": "stand-in", "allowVolumeExpansion": true}`)
	require.NoError(t, err)
	r.install(t, r.values("persistence.storageClass=growing"))
	r.underLoad(t, "no Pod restarts", func(t *testing.T) {
		before := addresses(r.pods(t))
		claims := r.api.must(t, "kubectl", "get", "pvc", "--selector=app.kubernetes.io/instance="+r.name, "--output=name")
		for claim := range strings.FieldsSeq(claims) {
			r.api.must(t, "kubectl", "patch", claim, "--patch", `{"spec": {"resources": {"requests": {"storage": "20Gi"}}}}`)
		}
		r.api.must(t, "kubectl", "delete", "statefulset", r.name, "--cascade=orphan")
		r.upgrade(t, "persistence.size=20Gi")
		assert.Equal(t, before, addresses(r.pods(t)))
	})
	r.scenario(t, "scale out", func(t *testing.T) { r.scale(t, 3) })
	sizes := r.api.must(t, "kubectl", "get", "pvc", "--selector=app.kubernetes.io/instance="+r.name, "--output=jsonpath={..spec.resources.requests.storage}")
	assert.Equal(t, slices.Repeat([]string{"20Gi"}, 6), strings.Fields(sizes))
}

func (r *release) upgradeOldChart(t *testing.T, values string) {
	r.images.Store("sextant:"+proc.PreviousVersion(t)+"-dev", proc.PreviousRelease(t)) // that commit's appVersion
	r.startInstall(t, oldChart(t), r.values(values, "config.slowlog-max-len=77"))()
	slots := func() (ranges []string) {
		for _, n := range r.awaitHealthy(t).Nodes {
			ranges = append(ranges, n.Slots)
		}
		return ranges
	}
	r.underLoad(t, "upgrade", func(t *testing.T) {
		before := slots()
		r.upgrade(t, "")
		assert.Equal(t, before, slots())
		for _, p := range r.pods(t) {
			assert.Equal(t, r.name+"."+namespace, r.clusterInfo(p, "cluster_name"))
			assert.Equal(t, "[maxmemory 1288490188 slowlog-max-len 77]", r.do(p.Status.PodIP+":6379", "CONFIG", "GET", "maxmemory", "slowlog-max-len"))
		}
	})
	r.scenario(t, "scale in", func(t *testing.T) { r.scale(t, 2) })
}

func (r *release) undoScaleOut(t *testing.T) {
	r.install(t, r.values())
	r.scenario(t, "scale out", func(t *testing.T) { r.scale(t, 4) })
	r.underLoad(t, "helm rollback", func(t *testing.T) {
		r.api.must(t, "helm", "rollback", r.name, "--wait", "--timeout", waitLimit.String())
		r.shards = 3
		r.awaitSettled(t)
	})
	r.scenario(t, "scale out again", func(t *testing.T) { r.scale(t, 4) })
	r.underLoad(t, "kubectl scale", func(t *testing.T) {
		r.api.must(t, "kubectl", "scale", "statefulset", r.name, "--replicas=6")
		await(t, "the Pods have stopped", func() bool { return len(r.pods(t)) == 6 })
		r.shards = 3
		r.upgrade(t, "shards=3,scaleGuard.enabled=true")
	})
	await(t, "the guard refuses kubectl scale", func() bool {
		_, err := r.api.run("kubectl", "scale", "statefulset", r.name, "--replicas=4", "--dry-run=server")
		return err != nil && strings.Contains(err.Error(), "these Pods hold data")
	})
}

func (r *release) supersedeFailedUpgrade(t *testing.T) {
	r.install(t, r.values())
	r.underLoad(t, "upgrade again", func(t *testing.T) {
		r.mustTool(t, "shape", "--pause", "--yes")
		_, err := r.api.run("helm", "upgrade", r.name, chart, "--reuse-values", "--timeout=5s", "--set", "shards=2")
		require.Error(t, err)
		await(t, "the Job has made its request", func() bool { return r.clusterInfo(r.pods(t)[0], "cluster_shape_shards") == "2" })
		r.upgrade(t, "shards=3")
		r.mustTool(t, "shape", "--resume", "--yes")
		await(t, "the Job's Pod is gone", func() bool {
			jobs, err := list[pod](r.api, corePath+"/pods?labelSelector=app.kubernetes.io/component=scale,app.kubernetes.io/instance="+r.name)
			return err == nil && len(jobs) == 0
		})
		r.awaitSettled(t)
	})
}

// sync applies the rendered chart as Argo CD does: the pre-upgrade hooks, the other objects, and the post-upgrade hooks.
func (r *release) sync(t *testing.T) {
	args := []string{"template", r.name, chart, "--namespace", namespace, "--skip-tests", "--set", r.values("auth.password=fixed")}
	text, err := offlineHelm(t, args...)
	require.NoError(t, err)
	again, _ := offlineHelm(t, args...)
	require.Equal(t, text, again)
	var phases [3]string
	for object := range strings.SplitSeq(text, "\n---\n") {
		phase := 1 - strings.Count(object, "pre-upgrade") + strings.Count(object, "post-upgrade")
		phases[phase] += object + "\n---\n"
	}
	for phase, objects := range phases {
		file := filepath.Join(t.TempDir(), "objects.yaml")
		require.NoError(t, os.WriteFile(file, []byte(objects), 0o600))
		r.api.must(t, "kubectl", "apply", "--filename", file)
		if phase != 1 {
			r.api.must(t, "kubectl", "wait", "--for=condition=Complete", "--timeout", waitLimit.String(), "--filename", file)
			r.api.must(t, "kubectl", "delete", "--filename", file)
		}
	}
}

func (r *release) scaleByTemplate(t *testing.T) {
	t.Cleanup(r.uninstall)
	r.sync(t)
	r.connect(t)
	for _, r.shards = range []int{3, 2} {
		r.underLoad(t, fmt.Sprint(r.shards, " shards"), func(t *testing.T) {
			r.sync(t)
			r.awaitSettled(t)
		})
	}
}

func (r *release) restartCache(t *testing.T) {
	r.install(t, r.values("persistence.enabled=false,config.cluster-disposable-data=yes"))
	r.data.fill(t, 300)
	victim := r.pods(t)[1]
	want := map[string]bool{} // whether each key survives
	for _, key := range r.data.acked {
		want[key] = r.do(victim.Status.PodIP+":6379", "EXISTS", key) != "1"
	}
	r.data.writeDuring(t, func() {
		r.api.must(t, "kubectl", "delete", "pod", victim.Metadata.Name)
		r.awaitHealthy(t)
	})
	endpoint := r.serviceAddr(t, r.name+"-endpoint")
	for key, survives := range want {
		require.Equal(t, map[bool]string{true: "1", false: "0"}[survives], r.do(endpoint, "EXISTS", key), key)
	}
}

func (r *release) failOverOneShard(t *testing.T) {
	r.install(t, r.values("config.cluster-consistency=strict"))
	assert.Contains(t, r.api.must(t, "helm", "get", "notes", r.name), "Set replicasPerShard=2")
	r.underLoad(t, "the offered shape fails over", func(t *testing.T) {
		r.replicas = 2
		r.upgrade(t, "replicasPerShard=2")
		primary, replica := r.shard(t)
		r.held.Store(primary.Metadata.Name, true)
		defer r.held.Clear()
		r.api.must(t, "kubectl", "delete", "pod", primary.Metadata.Name, "--force")
		<-r.worker(primary).killed.Done()
		await(t, "another Pod accepts writes", func() bool { return r.do(replica.Status.PodIP+":6380", "SET", "k", "v") == "OK" })
	})
}

func (r *release) formWithSlowDisk(t *testing.T) {
	need(t, "strace")
	r.held.Store(r.name+"-0", true)
	installed := r.startInstall(t, chart, r.values())
	slow := r.awaitOutput(t, 3, "Cluster formation")
	tracer := proc.Prepare(t, "strace", "-f", "-o", os.DevNull, "-p", fmt.Sprint(slow.pid.Load()), "-e", "trace=fsync,fdatasync",
		"-e", "inject=fsync,fdatasync:delay_enter=700000")
	tracer.Serve(time.Minute, func() bool { return strings.Contains(tracer.Out.String(), " attached") })
	r.held.Clear()
	r.awaitOutput(t, 3, "this node is a member")
	tracer.Kill()
	installed()
	r.underLoad(t, "every shard has a replica elsewhere", func(t *testing.T) {
		r.awaitSettled(t)
		r.assertZonesDiffer(t)
	})
	r.api.must(t, "helm", "upgrade", r.name, chart, "--reuse-values", "--wait", "--timeout", waitLimit.String(), "--set", "spares=1")
	require.Len(t, r.pods(t), 7)
	assert.Equal(t, "1", r.clusterInfo(r.pods(t)[6], "cluster_shape_spares"))
}

func (r *release) drainNodes(t *testing.T) {
	r.install(t, r.values("persistence.enabled=false")) // the stand-in's volumes cannot move
	r.underLoad(t, "both copies on one Node", func(t *testing.T) {
		primary, replica := r.shard(t)
		r.mustTool(t, "shape", "--pause", "--yes")
		r.api.must(t, "kubectl", "cordon", "--selector=kubernetes.io/hostname!="+primary.Spec.NodeName)
		r.api.must(t, "kubectl", "delete", "pod", replica.Metadata.Name)
		await(t, "all Pods are ready", func() bool {
			return len(slices.DeleteFunc(r.pods(t), func(p pod) bool { return !isReady(p) })) == 6
		})
		r.api.must(t, "kubectl", "uncordon", "--selector=kubernetes.io/hostname")
		await(t, "the cluster is degraded", func() bool {
			status, _ := r.tool(t, "status", "--json")
			return strings.Contains(status, "shape-degraded")
		})
		r.mustTool(t, "shape", "--resume", "--yes")
		r.repairPlacement(t)
		r.awaitSettled(t)
		r.assertZonesDiffer(t)
	})
	r.underLoad(t, "three Nodes in turn", func(t *testing.T) {
		for _, node := range []string{"node-a", "node-b", "node-c"} {
			r.api.must(t, "kubectl", "drain", node, "--delete-emptydir-data", "--timeout", waitLimit.String(), "--pod-selector=app.kubernetes.io/instance="+r.name)
			r.api.must(t, "kubectl", "uncordon", node)
		}
		r.repairPlacement(t)
		r.assertZonesDiffer(t) // as soon as the cluster is reported healthy
		r.awaitSettled(t)
	})
}
