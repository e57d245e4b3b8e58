//go:build integration

// Package deploy tests the Helm chart and the Compose file.
//
// The quick tests lint and render them. With SEXTANT_SOAK set, the chart is installed on a real
// Kubernetes control plane, where a stand-in for the kubelet runs the Pods, and the Compose
// services run in the same kind of sandbox. docs/internals/testing.md lists what that cannot show.
package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

const (
	chart       = "../../scripts/helm/sextant"
	composeFile = "../../scripts/compose.yaml"
	allFeatures = "tls.existingSecret=tls,backup.existingClaim=backups,monitoring.serviceMonitor=true,monitoring.alertRules=true," +
		"reader.enabled=true"
)

func TestMain(m *testing.M) { proc.Main(m) }

func need(t *testing.T, programs ...string) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; scripts/test.sh and scripts/soak.sh install it", program)
		}
	}
}

// output runs a program with additional environment variables. Its error includes the standard error.
func output(ctx context.Context, env []string, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.Join(err, errors.New(string(exit.Stderr)))
	}
	return string(out), err
}

// offlineHelm runs helm without the user's Kubernetes configuration.
func offlineHelm(t *testing.T, args ...string) (string, error) {
	need(t, "helm")
	if args[0] != "show" { // a later --set overrides it
		args = slices.Insert(slices.Clone(args), 1, "--set=auth.password=secret")
	}
	return output(t.Context(), []string{"KUBECONFIG=" + os.DevNull}, append([]string{"helm"}, args...)...)
}

type manifest struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Data      map[string]string
	Immutable bool
	Type      string
	Spec      struct {
		Groups   []alertGroup
		Selector struct {
			MatchLabels map[string]string `yaml:"matchLabels"`
		}
		Template struct {
			Metadata struct{ Annotations map[string]string }
		}
	}
}

type alertGroup struct {
	Name  string
	Rules []struct {
		Alert, Expr, For    string
		Labels, Annotations map[string]string
	}
}

// render returns the chart's objects by "kind/name".
func render(t *testing.T, args ...string) map[string]manifest {
	text, err := offlineHelm(t, append([]string{"template", "db", chart}, args...)...)
	require.NoError(t, err)
	objects := map[string]manifest{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var m manifest
		err := decoder.Decode(&m)
		if errors.Is(err, io.EOF) {
			return objects
		}
		require.NoError(t, err)
		objects[m.Kind+"/"+m.Metadata.Name] = m
	}
}

func renderConfig(t *testing.T, values string) string {
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(values), 0o600))
	return render(t, "--values", file)["ConfigMap/db-sextant"].Data["sextant.conf"]
}

func TestOnlyAPasswordGeneratedOfflineIsImmutable(t *testing.T) {
	assert.True(t, render(t, "--set=auth.password=")["Secret/db-sextant"].Immutable)
	assert.False(t, render(t)["Secret/db-sextant"].Immutable)
	assert.NotEqual(t, render(t)["Secret/db-sextant"].Type, render(t, "--set=auth.password=")["Secret/db-sextant"].Type)
}

// The manual tells Argo CD to ignore only the Secret's data.
func TestRenderingsDifferOnlyInTheGeneratedPassword(t *testing.T) {
	withoutPassword := func() string {
		text, err := offlineHelm(t, "template", "db", chart, "--set", allFeatures, "--set=auth.password=")
		require.NoError(t, err)
		password := regexp.MustCompile(`\ndata:\n  "password": ".+"\n`)
		require.Len(t, password.FindAllString(text, -1), 1)
		return password.ReplaceAllString(text, "\n")
	}
	first := withoutPassword()
	assert.Equal(t, first, withoutPassword())
}

func TestServiceMonitorSurvivesAnOverwrittenInstanceLabel(t *testing.T) {
	objects := render(t, "--set", allFeatures, "--set=fullnameOverride=cache")
	selector := objects["ServiceMonitor/cache"].Spec.Selector.MatchLabels
	maps.Copy(objects, render(t, "--set", allFeatures, "--set=fullnameOverride=queue"))
	var selected []string
	for name, object := range objects {
		if object.Kind != "Service" {
			continue
		}
		object.Metadata.Labels["app.kubernetes.io/instance"] = "application" // as Argo CD 2 does
		merged := maps.Clone(object.Metadata.Labels)
		maps.Copy(merged, selector)
		if maps.Equal(merged, object.Metadata.Labels) {
			selected = append(selected, name)
		}
	}
	assert.Equal(t, []string{"Service/cache-headless"}, selected)
}

func TestFullnameOverrideReplacesTheReleaseName(t *testing.T) {
	text, err := offlineHelm(t, "template", "umbrella", chart, "--set", allFeatures, "--set=fullnameOverride=cache")
	require.NoError(t, err)
	assert.Contains(t, text, "cache-headless")
	assert.NotContains(t, text, "umbrella")
}

func TestChartLints(t *testing.T) {
	for _, values := range []string{allFeatures, "auth.enabled=false,persistence.enabled=false,endpoint.enabled=false"} {
		out, err := offlineHelm(t, "lint", "--strict", chart, "--set", values)
		assert.NoError(t, err, out)
	}
	out, err := offlineHelm(t, "show", "chart", chart)
	require.NoError(t, err)
	assert.Contains(t, out, "appVersion: "+node.Release()+"\n")
}

func TestChartRendersAllFeatures(t *testing.T) {
	objects := render(t, "--set", allFeatures)
	assert.Equal(t, []string{
		"ConfigMap/db-sextant", "CronJob/db-sextant-backup", "Job/db-sextant-scale", "Job/db-sextant-shape",
		"Pod/db-sextant-check", "PodDisruptionBudget/db-sextant",
		"PrometheusRule/db-sextant", "Secret/db-sextant", "Service/db-sextant", "Service/db-sextant-endpoint",
		"Service/db-sextant-headless", "Service/db-sextant-reader", "ServiceMonitor/db-sextant", "StatefulSet/db-sextant",
	}, slices.Sorted(maps.Keys(objects)))

	text, err := os.ReadFile("../../scripts/monitoring/alerts.yml")
	require.NoError(t, err)
	var alerts struct{ Groups []alertGroup }
	require.NoError(t, yaml.Unmarshal(text, &alerts))
	require.NotEmpty(t, alerts.Groups)
	assert.Equal(t, alerts.Groups, render(t, "--set", "monitoring.alertRules=true")["PrometheusRule/db-sextant"].Spec.Groups)
	groups := objects["PrometheusRule/db-sextant"].Spec.Groups
	require.Len(t, groups, len(alerts.Groups)+1)
	assert.Contains(t, groups[len(alerts.Groups)].Rules[0].Expr, `sextant_last_backup_timestamp_seconds{job="sextant-default-db"}) == 0`)
}

func TestOnlyTheJobsGetTheBucketsSecrets(t *testing.T) {
	const values = "backup.bucket.url=s3://b/db,backup.bucket.existingSecret=s3-keys,backup.bucket.endpoint=https://s3.example," +
		"backup.encryptTo={age1x},restore.from=s3://b/db/monday,restore.identitySecret=age-key"
	parts := []string{`"s3-keys"`, `"https://s3.example"`, `"s3://b/db","--keep","7","--encrypt-to","age1x"`,
		`"s3://b/db/monday","--yes","--wait","30m","--identity"`, `"age-key"`, "hook: post-install\n", "backoffLimit: 0\n",
		"TMPDIR, value: /tmp", "--instance-credentials"}
	for template, want := range map[string][]string{"backup": parts[:3], "restore": slices.Concat(parts[:2], parts[3:8]), "statefulset": nil} {
		text, err := offlineHelm(t, "template", "db", chart, "--set", values, "--show-only", "templates/"+template+".yaml")
		require.NoError(t, err)
		for _, part := range parts {
			assert.Equal(t, slices.Contains(want, part), strings.Contains(text, part), "%s in %s", part, template)
		}
	}
}

func TestOnlyTheStandbysFollowerGetsThePrivateKey(t *testing.T) {
	const values = "archive.url=s3://b/db,archive.standby=true,backup.bucket.existingSecret=s3-keys,backup.encryptTo={age1x},restore.identitySecret=age-key"
	text, err := offlineHelm(t, "template", "db", chart, "--set", values, "--show-only", "templates/archive.yaml")
	require.NoError(t, err)
	archiver, follower, _ := strings.Cut(text, "name: db-sextant-standby")
	assert.Contains(t, archiver, `"s3://b/db","--follow","--keep-for","7d","--encrypt-to","age1x"]`)
	assert.NotContains(t, archiver, "age-key")
	assert.Regexp(t, `(?s)"restore",.*"s3://b/db","--follow","--yes",.*"--identity".*"age-key"`, follower)
	for _, part := range []string{`"s3-keys"`, "restartPolicy: Always", "TMPDIR, value: /tmp"} {
		assert.Equal(t, 2, strings.Count(text, part), part)
	}
}

func TestOnlyAConfigChangeRestartsPods(t *testing.T) {
	annotations := func(values string) map[string]string {
		return render(t, "--set", values)["StatefulSet/db-sextant"].Spec.Template.Metadata.Annotations
	}
	before := annotations("shards=3")
	assert.Equal(t, before, annotations("shards=4,replicasPerShard=2"))
	assert.NotEqual(t, before, annotations("config.timeout=60"))
}

func TestRenderedHooksAdoptTheCluster(t *testing.T) {
	text, err := offlineHelm(t, "template", "db", chart, "--show-only", "templates/scale.yaml")
	require.NoError(t, err)
	assert.Equal(t, 2, strings.Count(text, `"--adopt"`))
}

func TestChartWarnsOfUnguardedShardsWithoutReplicas(t *testing.T) {
	for values, warns := range map[string]bool{"replicasPerShard=0": true, "replicasPerShard=0,scaleGuard.enabled=true": false, "shards=3": false} {
		text, err := offlineHelm(t, "template", "db", chart, "--set", values)
		require.NoError(t, err)
		assert.Equal(t, warns, strings.Contains(text, "does not drain"), values)
	}
}

func TestOptionalSettings(t *testing.T) {
	plain, err := offlineHelm(t, "template", "db", chart)
	require.NoError(t, err)
	changed, err := offlineHelm(t, "template", "db", chart, "--api-versions=security.openshift.io/v1", "--set",
		"shards=1,resources.limits.memory=8Gi,auth.aclSecret=users,serviceAccount.create=true,extraVolumes[0].name=extra,"+
			"networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=shop")
	require.NoError(t, err)
	for _, part := range []string{"65532", "256Mi"} {
		assert.Contains(t, plain, part)
		assert.NotContains(t, changed, part)
	}
	for _, part := range []string{"cannot fail over", "/acl/users.acl", `serviceAccountName: "db-sextant"`, `{"name":"extra"}`, `{"app":"shop"}`} {
		assert.NotContains(t, plain, part)
		assert.Contains(t, changed, part)
	}
}

func TestMaxmemoryFollowsTheLimit(t *testing.T) {
	for limit, want := range map[string]string{"1000Mi": "629145600", "1.5G": "900000000", "50000000000": "30000000000", `"2e9"`: "1200000000"} {
		assert.Contains(t, renderConfig(t, "resources: {limits: {memory: "+limit+"}}"), "\nmaxmemory "+want+"\n", limit)
	}
}

func TestDirectivesSurviveYAML(t *testing.T) {
	config := renderConfig(t, `
config:
  appendonly: no
  maxmemory: 8000000000
  notify-keyspace-events: ""
  save: [3600 1, 60 10000]
  maxmemory-cache-databases: [1, 2]
  audit-users: [alice, bob]
`)
	for _, line := range []string{
		"appendonly no", "maxmemory 8000000000", `notify-keyspace-events ""`, "save 3600 1\nsave 60 10000",
		"maxmemory-cache-databases 1 2", "audit-users alice bob",
	} {
		assert.Contains(t, config, "\n"+line+"\n")
	}
}

// TestServerAcceptsTheConfig changes only the paths and addresses of the rendered configuration.
func TestServerAcceptsTheConfig(t *testing.T) {
	dir := t.TempDir()
	files, ports := tlstest.New(t).Files(dir, "tls"), proc.FreePorts(t, 3)
	for name, text := range render(t, "--set", allFeatures)["ConfigMap/db-sextant"].Data {
		text = strings.NewReplacer("/etc/sextant", dir, "/data", dir, "/tls/", dir+"/", "0.0.0.0", "127.0.0.1",
			"db-sextant-headless.default.svc.cluster.local", "127.0.0.1",
			"6379", strconv.Itoa(ports[0]), "6380", strconv.Itoa(ports[1]), "9121", strconv.Itoa(ports[2])).Replace(text)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	proc.Prepare(t, proc.Binary(), "server", dir+"/sextant.conf", "--bind", "127.0.0.1").Serve(proc.Patience, func() bool {
		out, _ := proc.Run(proc.Binary(), "cli", "-p", strconv.Itoa(ports[0]), "--tls", "--cacert", files.CA, "--cert", files.Cert, "--key", files.Key, "PING")
		return out == "PONG\n"
	})
}

func TestChartRefusesMistakes(t *testing.T) {
	for values, message := range map[string]string{
		"replicaCount=6":                      "replicaCount",
		"backup.bucket.url=s3://b/db":         "a bucket needs",
		"archive.url=s3://b/db":               "a bucket needs",
		"archive.standby=true":                "needs archive.url",
		"restore.from=monday":                 "backup.existingClaim",
		"auth.enabled=false,auth.aclSecret=a": "needs auth.enabled",
		"shards=0":                            "shards",
		"auth=null":                           "missing property",
		"auth.enabled=null":                   "missing property",
		"persistence.enabled=null":            "missing property",
		"resources.limits.memory=512m":        "use a size such as",
		"resources.limits=null":               "resources.limits.memory or config.maxmemory",
		"config.port=7000":                    "the chart sets this directive",
		"config.requirepass=x":                "the chart sets this directive",
	} {
		_, err := offlineHelm(t, "template", "db", chart, "--set", values)
		assert.ErrorContains(t, err, message, values)
	}
}

type composeService struct {
	Entrypoint, Command []string
	Environment         map[string]string
	Healthcheck         struct{ Test []string }
	Ports               []struct{ Target int }
	Volumes             []struct{ Source, Target string }
}

// composeServices has Compose validate and expand the file, which needs no container engine.
func composeServices(t *testing.T, password string) (map[string]composeService, error) {
	need(t, "docker-compose")
	text, err := output(t.Context(), []string{"SEXTANT_PASSWORD=" + password, "DOCKER_HOST=unix://" + t.TempDir() + "/none"},
		"docker-compose", "--file", composeFile, "config", "--format", "json")
	if err != nil {
		return nil, err
	}
	var project struct{ Services map[string]composeService }
	err = json.Unmarshal([]byte(text), &project)
	return project.Services, err
}

func TestComposeFileIsValid(t *testing.T) {
	services, err := composeServices(t, "secret")
	require.NoError(t, err)
	require.Len(t, services, 6)
	for name, s := range services {
		assert.Contains(t, s.Entrypoint, name, "each node is a seed")
		assert.Contains(t, s.Command, name, "each node announces its name")
		assert.Equal(t, name, s.Volumes[0].Source)
	}
	_, err = composeServices(t, "")
	assert.ErrorContains(t, err, "SEXTANT_PASSWORD")
}
