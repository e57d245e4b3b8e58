//go:build integration

package apps

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// program is an application in one process that checks its own data, and exits if it finds a violation. Once it is paused, it reads
// each accepted job back. It runs on the client ports and on the endpoint, and $APP_SETTINGS names a file with its settings.
type program struct {
	name   string
	preset string // of the key group that it needs on the endpoint
	// label is that of its two code blocks in docs/guide/java.md, which are its settings for the client port and for the endpoint. Without
	// one, the settings are "cluster" or "endpoint", and an address.
	label     string
	installed []string
	command   func(t *testing.T) []string
}

var programs = []program{
	javaProgram("redisson", "yaml", "RedissonApp"),
	javaProgram("spring-lettuce", "properties", "SpringApp", "-Dspring.data.redis.client-type=lettuce"),
	javaProgram("spring-jedis", "properties", "SpringApp", "-Dspring.data.redis.client-type=jedis"),
	pythonProgram("glide", "glide_sync", ""),
	pythonProgram("docket", "docket", "docket"),
	{name: "redis-rs", installed: []string{"which", "redis-rs-app"}, command: func(*testing.T) []string { return []string{"redis-rs-app"} }},
}

func javaProgram(name, label, class string, options ...string) program {
	jars := filepath.Join(os.Getenv("SEXTANT_JARS"), "*")
	command := func(t *testing.T) []string {
		classes := t.TempDir()
		out, err := proc.Run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", classes,
			"testdata/java/Harness.java", "testdata/java/"+class+".java")
		require.NoError(t, err, out)
		argv := append([]string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + ":" + jars}, options...)
		return append(argv, class)
	}
	return program{name: name, label: label, installed: []string{"test", "-d", os.Getenv("SEXTANT_JARS")}, command: command}
}

func pythonProgram(name, module, preset string) program {
	command := func(*testing.T) []string { return []string{"python3", "testdata/" + name + "_app.py"} }
	return program{name: name, preset: preset, installed: []string{"python3", "-c", "import " + module}, command: command}
}

// settings returns the text of $APP_SETTINGS.
func (p program) settings(t *testing.T, c *cluster, port string) string {
	if p.label == "" {
		return port + " " + map[string]string{"cluster": c.Nodes[0].Addr(), "endpoint": c.endpoint.Addr()}[port]
	}
	page, err := os.ReadFile("../../docs/guide/java.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)\n```"+p.label+"\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	require.Len(t, blocks, 2)
	ports := []string{"11000", strconv.Itoa(c.endpoint.Port)}
	for i, n := range c.Nodes {
		ports = append(ports, ":"+strconv.Itoa(7000+i), ":"+strconv.Itoa(n.Port))
	}
	return strings.NewReplacer(ports...).Replace(blocks[map[string]int{"cluster": 0, "endpoint": 1}[port]][1])
}

func TestPrograms(t *testing.T) {
	for _, p := range programs {
		for _, port := range []string{"cluster", "endpoint"} {
			if name := p.name + "-" + port; regexp.MustCompile(*selected).MatchString(name) {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					testProgram(t, p, port)
				})
			}
		}
	}
}

// testProgram keeps the default node timeout, so that a failover outlasts the default timeouts of the libraries.
func testProgram(t *testing.T, p program, port string) {
	app := application{name: p.name, delivery: atLeastOnce, installed: p.installed}
	requireInstalled(t, app)
	app.producer = p.command(t)
	c := startCluster(t, 3, "--cluster-node-timeout", "15000", "--notify-keyspace-events", "Egx")
	group := ""
	if port == "endpoint" && p.preset != "" {
		group = p.preset
		c.endpoint.MustRetry("KEYGROUP", "ADD", group)
	}
	r := newRun(c, app)
	settings := filepath.Join(r.dir, "settings")
	require.NoError(t, os.WriteFile(settings, []byte(p.settings(t, c, port)), 0o600))
	r.producer.Env = append(r.producer.Env, "APP_SETTINGS="+settings)
	r.producer.Start()
	r.awaitProgress()
	c.killPrimary(func() {})
	r.awaitProgress()
	c.reshard(group)
	r.awaitProgress()
	c.restartEach(r.awaitProgress)
	r.drain()
	t.Logf("%d jobs accepted and verified, %d refused", len(r.jobs("accepted")), len(r.jobs("failed")))
}
