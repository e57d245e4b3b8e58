package readme

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/proc"
)

// codeBlocks returns the contents of a page's code blocks whose fence has the given label.
func codeBlocks(t *testing.T, page, label string) []string {
	return captures("(?s)\n```"+label+"\n(.*?)```", read(t, page))
}

// eachCodeBlock runs a subtest for each code block of the manual that has the label.
func eachCodeBlock(t *testing.T, label string, test func(t *testing.T, block string)) {
	pages, err := fs.Glob(repository, "docs/*/*.md")
	require.NoError(t, err)
	found := false
	for _, page := range pages {
		for _, block := range codeBlocks(t, page, label) {
			found = true
			t.Run(filepath.Base(page), func(t *testing.T) { test(t, block) })
		}
	}
	require.True(t, found, "no code block has the label %q", label)
}

// output runs a program that must succeed, and returns its standard output.
func output(t *testing.T, stdin string, argv ...string) string {
	t.Helper()
	p := proc.Prepare(t, argv...)
	p.Stdin, p.Err = strings.NewReader(stdin), new(proc.Output)
	p.Start()
	require.Zero(t, p.Code(5*proc.Patience))
	return p.Out.String()
}

// TestCommandExamples follows the README's quick start on free ports, and runs the manual's commands on that cluster:
// blocks labelled "redis" on the endpoint, and blocks labelled "redis node" on the ordinary port.
func TestCommandExamples(t *testing.T) {
	proc.SkipIfShort(t, "starts a cluster")
	port, endpoint := strconv.Itoa(proc.FreeRow(t, 6)), strconv.Itoa(proc.FreeRow(t, 6))
	reader := strconv.Itoa(proc.FreeRow(t, 6))
	quickStart := captures(`(?m)^(?:scripts/go\.sh run \./cmd/sextant|redis-cli) ([^#\n]+)`, read(t, "README.md"))
	require.Len(t, quickStart, 2)
	argv := func(line string) []string {
		return append([]string{proc.Binary()}, strings.Fields(strings.ReplaceAll(line, "7000", port))...)
	}
	up := proc.Prepare(t, append(argv(quickStart[0]), "--json", "--dir", t.TempDir(), "--port", port,
		"--", "--cluster-endpoint-port", endpoint, "--cluster-endpoint-reader-port", reader, "--http-port", "0")...)
	up.Serve(proc.Patience, func() bool { return strings.Contains(up.Out.String(), `"up"`) })
	defer func() {
		up.Signal(syscall.SIGINT)
		assert.Zero(t, up.Code(proc.Patience))
	}()
	require.Equal(t, "OK\n", output(t, "", argv("cli "+quickStart[1])...)) // the client has the flags of redis-cli

	t.Run("Go program", func(t *testing.T) {
		programs := codeBlocks(t, "docs/guide/clients.md", "go")
		require.Len(t, programs, 1)
		file := filepath.Join(t.TempDir(), "main.go")
		program := strings.NewReplacer("7000", port, "7001", port, "7002", port, "11000", endpoint).Replace(programs[0])
		require.NoError(t, os.WriteFile(file, []byte(program), 0o600))
		assert.Equal(t, "hello\n1 2\n", output(t, "", "go", "run", file))
	})

	t.Run("go-redis on the reader port", func(t *testing.T) {
		assert.Contains(t, up.Out.String(), `"127.0.0.1:`+reader+`"`)
		replica := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + reader})
		defer replica.Close()
		output(t, "SET replicated yes\n", proc.Binary(), "cli", "-p", endpoint)
		proc.Await(t, "the write arrives", func() bool { return replica.Get(t.Context(), "replicated").Val() == "yes" })
		assert.ErrorContains(t, replica.Del(t.Context(), "replicated").Err(), "READONLY")
		output(t, "DEL replicated\n", proc.Binary(), "cli", "-p", endpoint)
	})

	eachCodeBlock(t, "redis", func(t *testing.T, block string) { runSession(t, endpoint, block) })
	eachCodeBlock(t, "redis node", func(t *testing.T, block string) { runSession(t, port, block) })
}

// runSession sends a block to sextant cli. In a block with "> " prompts, the other lines are the exact replies.
// In any other block, every line is a command that must succeed.
func runSession(t *testing.T, port, block string) {
	cli := []string{proc.Binary(), "cli", "--no-raw", "-p", port}
	if commands := captures(`(?m)^> (.*\n)`, block); commands != nil {
		replies := captures(`(?m)^([^>].*\n)`, block)
		assert.Equal(t, strings.Join(replies, ""), output(t, strings.Join(commands, ""), cli...))
		return
	}
	replies := output(t, block, cli...)
	assert.NotEmpty(t, replies)
	assert.NotContains(t, replies, "(error)")
}

func TestConfigurationExamplesLoad(t *testing.T) {
	eachCodeBlock(t, "conf", func(t *testing.T, block string) {
		_, err := node.Load([]string{"-"}, os.TempDir(), strings.NewReader("cluster-enabled yes\n"+block))
		assert.NoError(t, err)
	})
}

func TestShellExamplesUseExistingFlags(t *testing.T) {
	eachCodeBlock(t, "sh", func(t *testing.T, block string) {
		for _, line := range captures(`sextant cluster ([^#\n]+)`, strings.ReplaceAll(block, "\\\n", "")) {
			name := strings.Fields(line)[0]
			help := output(t, "", proc.Binary(), "cluster", name, "--help")
			assert.Contains(t, help, "sextant cluster "+name)
			assert.Subset(t, captures(` (--[a-z-]+)`, help), captures(` (--[a-z-]+)`, line), line)
		}
	})
}
