package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

func TestUpDryRunCreatesNothing(t *testing.T) {
	dir := t.TempDir() + "/up"
	out, _ := must(t, "cluster", "up", "--dry-run", "--dir", dir, "-p", strconv.Itoa(sixPorts(t)))
	assert.Contains(t, out, "create a cluster of 3 shards")
	assert.NoDirExists(t, dir)
}

func TestRepliesStayText(t *testing.T) {
	bulk := func(s string) resp.Value { return resp.Value{Kind: resp.KindBulk, Str: []byte(s)} }
	v := members.Value{Kind: resp.KindArray, Elems: []resp.Value{bulk("a\r\nb\r\n"), bulk("\x1b\xff"), {Kind: resp.KindNull}, {Kind: resp.KindInt, Int: 7}, {Kind: resp.KindArray}}}
	assert.Equal(t, []string{"1) a", "   b", `2) "\x1b\xff"`, "3) (nil)", "4) 7", "5) (empty array)"}, v.Lines(printable))
	encoded, err := v.MarshalJSON()
	assert.NoError(t, err)
	assert.JSONEq(t, `["a\r\nb\r\n", {"base64": "G/8="}, null, 7, []]`, string(encoded))
}

func TestPackagedConfigurationStartsWithEveryExample(t *testing.T) {
	t.Parallel()
	ports := proc.FreePorts(t, 2)
	packaged, err := os.ReadFile("../../scripts/packaging/redis.conf")
	require.NoError(t, err)
	dir := t.TempDir()
	file, text := filepath.Join(dir, "redis.conf"), regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(string(packaged), "$1")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(text, "/var/lib/sextant", dir)), 0o600))
	server := proc.Prepare(t, proc.Binary(), "server", file, "--port", strconv.Itoa(ports[0]), "--http-port", strconv.Itoa(ports[1]))
	server.Serve(proc.Patience, func() bool {
		info, _ := callWithPassword(ports[0], "PASSWORD", "INFO")
		return strings.Contains(info, "cluster_enabled:1") && strings.Contains(info, "aof_enabled:1")
	})
}
