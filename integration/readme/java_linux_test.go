//go:build integration

package readme

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestJavaExamples runs the guide's Jedis program, and its Redisson program with the settings for each port.
func TestJavaExamples(t *testing.T) {
	java := javaCommand(t)
	c, endpoint := proc.NewCluster(t), strconv.Itoa(proc.FreePort(t))
	c.NewNode("--cluster-endpoint-port", endpoint).Start()
	c.StartNodes(2)
	c.Create(0)
	c.AwaitReady()
	ports := []string{"11000", endpoint}
	for i, n := range c.Nodes {
		ports = append(ports, ":"+strconv.Itoa(7000+i), ":"+strconv.Itoa(n.Port))
	}
	save := func(name, block string) string {
		file := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(file, []byte(strings.NewReplacer(ports...).Replace(block)), 0o600))
		return file
	}
	run := func(page string, args ...string) string {
		programs := codeBlocks(t, page, "java")
		require.Len(t, programs, 1)
		return output(t, "", slices.Concat(java, []string{save("Example.java", programs[0])}, args)...)
	}
	require.Equal(t, "hello\n1 2\n", run("docs/guide/clients.md"))
	settings := codeBlocks(t, "docs/guide/java.md", "yaml")
	require.Len(t, settings, 2)
	for _, block := range settings {
		require.Equal(t, "hello\n", run("docs/guide/java.md", save("redisson.yaml", block)))
	}
}
