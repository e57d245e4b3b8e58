package readme

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

var long = flag.Bool("long", false, "run the examples that are slow or need client libraries")

// startLongExample starts three shards with a replica each, and spare nodes outside the cluster.
// It returns the endpoint port of the first node.
func startLongExample(t *testing.T, spares int) (c *proc.Cluster, endpoint string) {
	if !*long {
		t.Skip("run scripts/soak.sh apps manual")
	}
	c, endpoint = proc.NewCluster(t, "--cluster-node-timeout", "15000"), strconv.Itoa(proc.FreePort(t))
	first := proc.FreeRow(t, 6+spares)
	start := func(directives ...string) {
		n := c.NewNode(directives...)
		n.Port = first + len(c.Nodes) - 1 // ascending as in the manual, because scale keeps the lowest addresses
		n.Start()
	}
	start("--cluster-endpoint-port", endpoint)
	for range 5 {
		start()
	}
	c.Create(1)
	c.AwaitHealthy(c.Nodes[0])
	for range spares {
		start()
	}
	return c, endpoint
}

// TestLongClientPrograms runs each program of docs/guide/clients.md on a healthy cluster, and again during a failover
// with the default node timeout.
func TestLongClientPrograms(t *testing.T) {
	for _, language := range []struct{ label, file, run string }{
		{"go", "main.go", "go run"},
		{"python", "example.py", "python3"},
		{"js", "example.cjs", "node"},
		{"java", "Example.java", "java"},
	} {
		t.Run(language.label, func(t *testing.T) {
			t.Parallel()
			c, endpoint := startLongExample(t, 0)
			argv := strings.Fields(language.run)
			if language.label == "java" {
				argv = javaCommand(t)
			}
			ports := []string{"11000", endpoint}
			for i, n := range c.Nodes {
				ports = append(ports, strconv.Itoa(7000+i), strconv.Itoa(n.Port))
			}
			programs := slices.DeleteFunc(codeBlocks(t, "docs/guide/clients.md", language.label), isDjangoSetting)
			require.Len(t, programs, 1)
			file := filepath.Join(t.TempDir(), language.file)
			require.NoError(t, os.WriteFile(file, []byte(strings.NewReplacer(ports...).Replace(programs[0])), 0o600))
			argv = append(argv, file)
			require.Equal(t, "hello\n1 2\n", output(t, "", argv...))

			owner := c.Nodes[2]
			require.Equal(t, "hello", owner.Do("GET", "greeting"))
			c.Kill(owner)
			require.Equal(t, "hello\n1 2\n", output(t, "", argv...))
		})
	}
}

// javaCommand returns the command that compiles and runs a source file with the libraries of the guide.
func javaCommand(t *testing.T) []string {
	jars := os.Getenv("SEXTANT_JARS")
	if jars == "" {
		t.Skip("needs the Java libraries, which scripts/test.sh installs")
	}
	// By default, the logging library of Spring Boot prints to the standard output.
	logging := filepath.Join(t.TempDir(), "logback.xml")
	require.NoError(t, os.WriteFile(logging, []byte(`<configuration><root level="OFF"/></configuration>`), 0o600))
	return []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlogback.configurationFile=" + logging, "-cp", filepath.Join(jars, "*")}
}

func isDjangoSetting(block string) bool { return strings.HasPrefix(block, "CACHES") }

// TestLongReaderClients uses the guide's Django setting on the reader port of "cluster up", and connects ioredis with only an address.
func TestLongReaderClients(t *testing.T) {
	if !*long {
		t.Skip("run scripts/soak.sh apps manual")
	}
	endpoint, reader := strconv.Itoa(proc.FreeRow(t, 6)), strconv.Itoa(proc.FreeRow(t, 6))
	up := proc.Prepare(t, proc.Binary(), "cluster", "up", "--json", "--dir", t.TempDir(), "--port", strconv.Itoa(proc.FreeRow(t, 6)),
		"--", "--cluster-endpoint-port", endpoint, "--cluster-endpoint-reader-port", reader, "--http-port", "0")
	up.Serve(proc.Patience, func() bool { return strings.Contains(up.Out.String(), `"up"`) })
	defer func() {
		up.Signal(syscall.SIGINT)
		assert.Zero(t, up.Code(proc.Patience))
	}()

	blocks := codeBlocks(t, "docs/guide/clients.md", "python")
	setting := strings.NewReplacer("11000", endpoint, "13000", reader).Replace(blocks[slices.IndexFunc(blocks, isDjangoSetting)])
	require.Equal(t, "1 True\n", output(t, setting+`
import time
from django.conf import settings
from django.core.cache import cache
settings.configure(CACHES=CACHES)
entries = {f"key:{i}": i for i in range(20)}
cache.set_many(entries)
while cache.get_many(entries) != entries:
    time.sleep(0.01)
print(cache.get("key:1"), cache.has_key("key:2"))
`, "python3", "-"))
	require.Equal(t, "1 READONLY\n", output(t, `
const redis = new (require("ioredis").Redis)(`+reader+`);
redis.get(":1:key:1").then((value) => redis.del("k").catch((error) => {
  console.log(value, error.message.split(" ")[0]);
  redis.disconnect();
}));
`, "node", "-"))
	require.NotContains(t, output(t, "INFO endpoint\n", proc.Binary(), "cli", "-p", reader), "endpoint_reader_local_reads:0")
}

// TestLongHybridSearch runs the guide's RedisVL program twice, and compares its output with the page.
func TestLongHybridSearch(t *testing.T) {
	const page = "docs/guide/data-types.md"
	_, endpoint := startLongExample(t, 0)
	programs, shown := codeBlocks(t, page, "python"), codeBlocks(t, page, "text")
	require.Len(t, programs, 1)
	require.Len(t, shown, 1)
	for range 2 {
		require.Equal(t, shown[0], output(t, strings.ReplaceAll(programs[0], "11000", endpoint), "python3", "-"))
	}
}

// TestLongReshardingPage runs the commands of docs/reference/shape.md#move-slots in order.
func TestLongReshardingPage(t *testing.T) {
	c, endpoint := startLongExample(t, 2)
	output(t, "MSET a 1 b 2 c 3\n", proc.Binary(), "cli", "-p", endpoint)
	names := []string{"SOURCE_ID", c.Nodes[0].ID, "TARGET_ID", c.Nodes[1].ID, "NODE_ID", c.Nodes[6].ID}
	for i, n := range c.Nodes {
		names = append(names, fmt.Sprintf("10.0.0.%d:6379", i+1), n.Addr())
	}
	blocks := slices.DeleteFunc(codeBlocks(t, "docs/reference/shape.md", "sh"), func(block string) bool {
		return strings.Contains(block, "sextant cluster shape") // needs cluster-seeds
	})
	script := strings.NewReplacer(names...).Replace(strings.Join(blocks, ""))
	require.NotContains(t, script, "10.0.", "an address has no test node")
	commands := captures(`(?m)^sextant cluster ([^#\n]+)`, script)
	require.NotEmpty(t, commands)
	for _, line := range commands {
		c.Tool(append(strings.Fields(line), "--yes")...)
		require.Equal(t, "1\n2\n3\n", output(t, "MGET a b c\n", proc.Binary(), "cli", "-p", endpoint), line)
	}
}
