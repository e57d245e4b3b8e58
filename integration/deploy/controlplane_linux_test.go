//go:build integration

package deploy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const (
	apiServer = "https://127.0.0.1:6443"
	namespace = "test" // created by testdata/cluster.yaml
	corePath  = "/api/v1/namespaces/" + namespace

	// waitLimit limits a wait that spans several Pods, such as a rolling update.
	waitLimit = 5 * time.Minute
)

// controlPlane is etcd, the API server, the controller manager and the scheduler, on the loopback
// interface of the test's network namespace. Its methods are safe for concurrent use.
type controlPlane struct {
	kubeconfig, token string
	http              *http.Client

	// After abort, every request and command fails, so that the test does not wait for a broken cluster.
	ctx   context.Context
	abort context.CancelFunc
}

func startControlPlane(t *testing.T) *controlPlane {
	dir := t.TempDir()
	c := &controlPlane{kubeconfig: dir + "/kubeconfig", token: rand.Text()}
	c.ctx, c.abort = context.WithCancel(t.Context())
	ca, key := dir+"/apiserver.crt", dir+"/apiserver.key" // the API server generates them
	require.NoError(t, os.WriteFile(dir+"/tokens", []byte(c.token+",admin,admin,system:masters\n"), 0o600))
	require.NoError(t, os.WriteFile(c.kubeconfig, fmt.Appendf(nil, `
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin, namespace: %s}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: admin, user: {token: %s}}]
`, namespace, apiServer, ca, c.token), 0o600))

	proc.Prepare(t, "etcd", "--data-dir", dir+"/etcd").Serve(waitLimit, func() bool { return proc.Listens("127.0.0.1:2379") })
	proc.Prepare(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir="+dir, "--token-auth-file="+dir+"/tokens",
		"--bind-address=127.0.0.1", "--advertise-address="+proc.IsolatedAddress, "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer=test", "--service-account-key-file="+key, "--service-account-signing-key-file="+key,
		"--feature-gates=PodTopologyLabelsAdmission=true", "--disable-admission-plugins=TaintNodesByCondition",
	).Serve(waitLimit, func() bool {
		pem, _ := os.ReadFile(ca)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		c.http = &http.Client{Timeout: proc.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		_, err := c.request(http.MethodGet, "/readyz", "")
		return err == nil
	})
	common := []string{"--kubeconfig=" + c.kubeconfig, "--leader-elect=false", "--secure-port=0"}
	// The stand-in sends no Node heartbeats, so the Node lifecycle controller must not run.
	proc.Prepare(t, append([]string{"kube-controller-manager", "--controllers=*,-nodelifecycle",
		"--flex-volume-plugin-dir=" + dir + "/plugins"}, common...)...).Start()
	proc.Prepare(t, append([]string{"kube-scheduler"}, common...)...).Start()

	c.must(t, "kubectl", "create", "--filename=testdata/cluster.yaml")
	await(t, "the default service account exists", func() bool {
		_, err := c.request(http.MethodGet, corePath+"/serviceaccounts/default", "")
		return err == nil
	})
	return c
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	require.True(t, proc.Poll(waitLimit, done), "timed out waiting until %s", what)
}

// run runs kubectl or helm against the control plane.
func (c *controlPlane) run(argv ...string) (string, error) {
	dir := filepath.Dir(c.kubeconfig)
	return output(c.ctx, []string{"KUBECONFIG=" + c.kubeconfig, "HOME=" + dir, "XDG_CACHE_HOME=" + dir}, argv...)
}

func (c *controlPlane) must(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := c.run(argv...)
	require.NoError(t, err, "%v: %s", argv, out)
	return out
}

func (c *controlPlane) request(method, path, body string) ([]byte, error) {
	req, err := http.NewRequestWithContext(c.ctx, method, apiServer+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	res, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	reply, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, res.Status, bytes.TrimSpace(reply))
	}
	return reply, err
}

func get[T any](c *controlPlane, path string) (object T, _ error) {
	reply, err := c.request(http.MethodGet, path, "")
	if err == nil {
		err = json.Unmarshal(reply, &object)
	}
	return object, err
}

func list[T any](c *controlPlane, path string) ([]T, error) {
	page, err := get[struct{ Items []T }](c, path)
	return page.Items, err
}

// The types below have only the fields of the Kubernetes API that the tests use.

type metadata struct {
	Name, UID, DeletionTimestamp string
	DeletionGracePeriodSeconds   int
	Labels                       map[string]string
}

type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName, RestartPolicy string
		Containers              []container
		Volumes                 []volume
	}
	Status struct {
		Phase, PodIP string
		Conditions   []condition
	}
}

type condition struct{ Type, Status string }

type container struct {
	Image string
	Args  []string
	Env   []envVar
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Lifecycle struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
	ReadinessProbe, LivenessProbe *probe
}

type envVar struct {
	Name, Value string
	ValueFrom   struct {
		FieldRef     *struct{ FieldPath string }
		SecretKeyRef *struct {
			Name, Key string
			Optional  bool
		}
	}
}

type probe struct {
	HTTPGet                                         struct{ Path, Port string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type volume struct {
	Name                  string
	EmptyDir              *struct{}
	ConfigMap             *struct{ Name string }
	Secret                *struct{ SecretName string }
	PersistentVolumeClaim *struct{ ClaimName string }
}

type claim struct {
	Metadata metadata
	Spec     struct {
		VolumeName, StorageClassName string
		Resources                    struct{ Requests struct{ Storage string } }
	}
}

type secret struct{ Data map[string][]byte }

type namedPort struct {
	Name string
	Port int
}

type service struct {
	Metadata metadata
	Spec     struct {
		ClusterIP string
		Ports     []namedPort
	}
}

type endpointSlice struct {
	Metadata  metadata
	Ports     []namedPort
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}
