//go:build integration

package access

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// balanced is a cluster behind HAProxy, with the configuration of the guide.
type balanced struct {
	*proc.Cluster
	endpoint, reader string // HAProxy's addresses
	readyz           map[*proc.Node]string
}

func startBalanced(t *testing.T) *balanced {
	page, err := os.ReadFile("../../docs/guide/load-balancer.md")
	require.NoError(t, err)
	config := regexp.MustCompile("(?s)```text\n(defaults\n.*?)```").FindStringSubmatch(string(page))[1]
	replace := func(old, with string) {
		require.Contains(t, config, old)
		config = strings.Replace(config, old, with, 1)
	}
	b := &balanced{readyz: map[*proc.Node]string{}, Cluster: proc.NewCluster(t, "--cluster-node-timeout", "2000", "--cluster-consistency", "strict",
		"--appendonly", "yes", "--cluster-endpoint-trusted-proxies", "127.0.0.1")}
	for i := range 6 {
		ports := proc.FreePorts(t, 3)
		n := b.NewNode(proc.Words("--cluster-endpoint-port", ports[0], "--cluster-endpoint-reader-port", ports[1], "--http-port", ports[2])...).Start()
		replace(fmt.Sprintf("10.0.0.%d:6380", i+1), fmt.Sprintf("127.0.0.1:%d port %d", ports[0], ports[2]))
		replace(fmt.Sprintf("10.0.0.%d:6381", i+1), fmt.Sprintf("127.0.0.1:%d port %d", ports[1], ports[2]))
		b.readyz[n] = fmt.Sprintf("http://127.0.0.1:%d/readyz", ports[2])
	}
	b.Create(1)
	b.AwaitReady()
	clustertest.AwaitSettled(b.Cluster)

	b.endpoint = "127.0.0.1:" + strconv.Itoa(proc.FreePort(t))
	b.reader = "127.0.0.1:" + strconv.Itoa(proc.FreePort(t))
	replace("bind :6380", "bind "+b.endpoint)
	replace("bind :6381", "bind "+b.reader)
	replace("default-server", "default-server send-proxy-v2 check-send-proxy") // a cloud's health checks have the header too
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	proc.Prepare(t, "haproxy", "-db", "-f", file).Serve(proc.Patience, func() bool { return proc.Listens(b.reader) })
	return b
}

// awaitService waits until three rounds of new connections over all nodes succeed without a failure, on both ports.
func (b *balanced) awaitService(after string) {
	b.Await("service after "+after, func() bool {
		for range 3 * len(b.readyz) {
			write := proc.Send(b.endpoint, client.Options{}, proc.Words("MSET", "a", 1, "b", 1, "c", 1))[0]
			read := proc.Send(b.reader, client.Options{}, proc.Words("MGET", "a", "b", "c"))[0]
			if write.Err() != nil || read.Err() != nil {
				return false
			}
		}
		return true
	})
}

func (b *balanced) isReady(n *proc.Node) bool {
	reply, err := http.Get(b.readyz[n])
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	return reply.StatusCode == http.StatusOK
}

// writeMeanwhile writes new keys over new connections during events, and returns the acknowledged keys.
func (b *balanced) writeMeanwhile(name string, events func()) (acknowledged []string) {
	var writer sync.WaitGroup
	var failures []string
	stop := make(chan struct{})
	writer.Go(func() {
		for i := 0; ; i++ {
			key := name + strconv.Itoa(i)
			if err := proc.Send(b.endpoint, client.Options{}, proc.Words("SET", key, 1))[0].Err(); err != nil {
				failures = append(failures, err.Error())
			} else {
				acknowledged = append(acknowledged, key)
			}
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	func() {
		defer writer.Wait()
		defer close(stop)
		events()
		b.awaitService(name)
	}()
	b.T.Logf("%s: %d writes, %d failures %q", name, len(acknowledged), len(failures), slices.Compact(failures))
	return acknowledged
}

func TestTheGuidesHAProxyServesThroughACrashRestartsAndARemoval(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("haproxy is not installed")
	}
	b := startBalanced(t)
	b.awaitService("the start")
	c, err := client.Dial(t.Context(), b.endpoint, client.Options{})
	require.NoError(t, err)
	defer c.Close()
	info, err := c.Do("CLIENT", "INFO")
	require.NoError(t, err)
	require.Contains(t, proc.Text(info), " addr="+c.LocalAddr().String()+" ")

	keys := b.writeMeanwhile("crash", func() {
		b.Kill(b.Nodes[0])
		b.awaitService("the failover")
		b.Nodes[0].Start()
		b.AwaitHealthy(b.Nodes[0])
	})
	keys = append(keys, b.writeMeanwhile("restarts", func() {
		for _, n := range b.Nodes {
			n.Restart()
			b.AwaitHealthy(n)
			b.awaitService("a restart")
		}
	})...)
	keys = append(keys, b.writeMeanwhile("del-node", func() {
		primary := clustertest.Primaries(b.Cluster)[0]
		removed := b.ReplicaOf(primary)
		b.Tool("del-node", primary.Addr(), removed.Addr(), "--yes")
		b.Await("the removed node fails its check", func() bool { return !b.isReady(removed) })
	})...)
	require.NotEmpty(t, keys)
	require.Equal(t, strconv.Itoa(len(keys)), proc.Text(proc.Send(b.endpoint, client.Options{}, proc.Words("EXISTS", keys))[0]))
}
