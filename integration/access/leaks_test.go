//go:build integration

package access

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// routePattern matches the registration of a route with a constant path.
var routePattern = regexp.MustCompile(`\.Handle(?:Func)?\("(GET|POST|PUT|DELETE|PATCH) (/[^"]*)"`)

// walkRoutes requests every route of the console's source without a login, and returns the replies by path.
func walkRoutes(t *testing.T, port string) map[string]string {
	replies := map[string]string{}
	for name, source := range readTree(t, "../../cluster/console") {
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, route := range routePattern.FindAllStringSubmatch(source, -1) {
			request, err := http.NewRequestWithContext(t.Context(), route[1], "http://127.0.0.1:"+port+route[2], strings.NewReader("{}"))
			require.NoError(t, err)
			request.Header.Set("Content-Type", "application/json")
			reply, err := http.DefaultClient.Do(request)
			require.NoError(t, err)
			body, err := io.ReadAll(reply.Body)
			require.NoError(t, err)
			require.NoError(t, reply.Body.Close())
			require.NotEqual(t, http.StatusNotFound, reply.StatusCode, route[2])
			replies[route[2]] = strconv.Itoa(reply.StatusCode) + " " + string(body)
		}
	}
	require.Greater(t, len(replies), 30)
	return replies
}

func readTree(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			contents, _ := os.ReadFile(path) // a running node may have removed it
			files[path] = string(contents)
		}
		return nil
	}))
	return files
}

func TestNoRouteWithoutALoginShowsData(t *testing.T) {
	t.Parallel()
	endpointPort, httpPort := proc.FreePort(t), strconv.Itoa(proc.FreePort(t))
	c := proc.NewCluster(t, "--slowlog-log-slower-than", "0", "--latency-monitor-threshold", "1")
	n := c.NewNode("--cluster-endpoint-port", strconv.Itoa(endpointPort), "--http-port", httpPort)
	c.Directives = append(c.Directives, "--cluster-seeds", n.Addr(), "--cluster-shards", "1", "--cluster-replicas", "0")
	n.Start()
	entry := proc.NewNodeAt(t, endpointPort)
	entry.MustRetry("MSET", "canary:1", "canary", "canary:2", "canary")
	entry.Must("HSET", "canarydoc:1", "canary", "canary")
	entry.MustRetry("FT.CREATE", "canary", "PREFIX", 1, "canarydoc:", "SCHEMA", "canary", "TEXT")
	entry.Must("PUBLISH", "canary", "canary")
	entry.Must("EVAL", "redis.call('incr', KEYS[1]); return redis.call('set', ARGV[1], 1)", 1, "canaryjobs:id", "canaryjobs:1")
	for _, failing := range []string{"canary canary", "INCR canary:1", "AUTH canary canary", "CONFIG SET canary canary"} {
		require.Error(t, entry.Reply(strings.Fields(failing)).Err(), failing)
	}
	require.Contains(t, entry.Do("EVAL", "return redis.error_reply(KEYS[1] .. ' is locked')", 1, "canary:1"), "canary:1")
	c.Tool("shape", n.Addr(), "--shards", "2", "--replicas", "0", "--yes", "--wait", "none")
	c.NewNode().Start()
	n.Await("the refused slot move", func() bool { return strings.Contains(n.ClusterInfo("cluster_shape_problem"), "canaryjobs") })

	public := []string{"/api/overview", "/api/stats", "/api/slots", "/api/history", "/api/login", "/api/logout"}
	for _, password := range []string{"", "password"} { // without a password, a local browser also gets the statistics
		n.Must("CONFIG", "SET", "requirepass", password)
		replies := walkRoutes(t, httpPort)
		require.Contains(t, replies["/api/overview"], "script-needs-one-shard")
		require.Contains(t, replies["/api/overview"], "shape-degraded")
		for path, reply := range replies {
			assert.Empty(t, regexp.MustCompile(`(?i).{0,80}canary.{0,40}`).FindString(reply), path)
			if strings.HasPrefix(path, "/api/") && !slices.Contains(public, path) {
				assert.Regexp(t, "^40[13] ", reply, path)
			}
		}
	}
}

// filesWithoutSecrets are the directives that name a file which the node writes, or which is public.
var filesWithoutSecrets = []string{
	"cluster-config-file", "logfile", "pidfile", "audit-logfile", "tls-ca-cert-file", "tls-cert-file", "tls-client-cert-file", "tls-dh-params-file",
}

func TestNoSecretFromAFileIsWrittenElsewhere(t *testing.T) {
	t.Parallel()
	const password, userPassword, busSecret = "password-of-the-file", "password-in-the-aclfile", "bus-secret-in-an-included-file-0123456789"
	dir, authority := t.TempDir(), tlstest.New(t)
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	server, dialer := authority.Files(dir, "server"), authority.Files(dir, "dialer")
	sources := map[string]string{
		"requirepass-file": write("password", password), "aclfile": write("users.acl", "user app on >"+userPassword+" +ping\n"),
		"tls-key-file": server.Key, "tls-client-key-file": dialer.Key,
		"include": write("secrets.conf", "cluster-bus-secret "+busSecret+"\ntls-key-file-pass included-passphrase\n"),
	}
	cfg, err := node.Load(nil, dir, nil)
	require.NoError(t, err)
	for _, d := range cfg.Describe() {
		if strings.HasSuffix(d.Name, "file") && !slices.Contains(filesWithoutSecrets, d.Name) {
			require.Contains(t, sources, d.Name, "a new directive that names a file")
		}
	}
	digest := func(password string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(password))) }
	secrets := []string{password, digest(password), "rotated-" + password, digest("rotated-" + password), userPassword, busSecret, "included-passphrase"}
	for _, key := range []string{server.Key, dialer.Key} {
		secrets = append(secrets, strings.Split(readTree(t, key)[key], "\n")[2])
	}

	for _, omitted := range []string{"", "aclfile"} { // without an ACL file, CONFIG REWRITE writes the users
		write("password", password)
		endpointPort, httpPort := proc.FreePort(t), strconv.Itoa(proc.FreePort(t))
		conf := fmt.Sprintf("cluster-enabled yes\ncluster-endpoint-port %d\nhttp-port %s\ntls-port %d\n", endpointPort, httpPort, proc.FreePort(t)) +
			fmt.Sprintf("tls-cert-file %s\ntls-client-cert-file %s\ntls-ca-cert-file %s\n", server.Cert, dialer.Cert, server.CA) +
			"loglevel debug\nslowlog-log-slower-than 0\naudit-logfile audit.log\n"
		for directive, path := range sources {
			if directive != omitted {
				conf += directive + " " + path + "\n"
			}
		}
		confPath := filepath.Join(t.TempDir(), "sextant.conf")
		require.NoError(t, os.WriteFile(confPath, []byte(conf), 0o600))
		n := proc.NewNode(t)
		n.Args = append(n.Args, confPath)
		n.Client = client.Options{Password: password}
		n.Start().Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
		entry := proc.NewNodeAt(t, endpointPort)
		entry.Client = n.Client
		entry.MustRetry("SET", "key", "value")
		entry.MustRetry("ACL", "SETUSER", "app", "+get")
		entry.Must("CONFIG", "SET", "hz", 20)

		check := func() {
			n.Must("CONFIG", "REWRITE")
			if omitted != "aclfile" {
				n.Must("ACL", "SAVE")
			}
			n.MustRetry("SAVE")
			outputs := walkRoutes(t, httpPort)
			for _, query := range []string{"INFO everything", "INFO health", "SLOWLOG GET -1", "SHAREDSTATE DUMP", "ACL LOG", "CLIENT LIST"} {
				outputs[query] = n.Must(strings.Fields(query))
			}
			outputs["the log"] = n.Out.String()
			for _, root := range []string{n.Dir, confPath, sources["aclfile"]} {
				for path, text := range readTree(t, root) {
					outputs[path] = text
				}
			}
			require.Contains(t, outputs, n.Path("nodes.conf.shared"))
			for place, text := range outputs {
				for _, secret := range secrets {
					encoded := base64.RawStdEncoding.EncodeToString([]byte(secret[:len(secret)/3*3]))
					assert.False(t, strings.Contains(text, secret) || strings.Contains(text, encoded), "%s has %q", place, secret)
				}
			}
		}
		check()
		write("password", "rotated-"+password)
		n.AwaitOutput("Reloaded requirepass-file")
		check()
		n.Client.Password = "rotated-" + password
		n.Restart()
		require.Equal(t, "[tls-key-file-pass included-passphrase]", n.MustRetry("CONFIG", "GET", "tls-key-file-pass"))
		check()
		n.Stop()
	}
}
