package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func runAs(argv ...string) (code int, output string) {
	var out strings.Builder
	code = run(argv, &terminal{in: strings.NewReader(""), out: &out, err: &out})
	return code, out.String()
}

func TestLinksNamedLikeCheckersCheckFiles(t *testing.T) {
	for _, file := range []string{"valkey-lz4.rdb", "valkey-zstd.rdb"} {
		code, out := runAs("/usr/bin/redis-check-rdb", "../../store/rdb/testdata/"+file)
		require.Zero(t, code, out)
		require.Contains(t, out, "verified")
	}
	missing := filepath.Join(t.TempDir(), "missing")
	code, out := runAs("valkey-check-rdb", missing)
	require.Equal(t, 1, code)
	require.Contains(t, out, "the backup cannot be used")
	_, out = runAs("redis-check-aof", "--help")
	require.Contains(t, out, "sextant check-aof PATH")
}

func TestVersionsNameTheRedisVersionThatClientsSee(t *testing.T) {
	for _, args := range [][]string{{"version"}, {"version", "--json"}, {"server", "--version"}} {
		_, out := runAs(append([]string{"sextant"}, args...)...)
		require.Contains(t, out, "7.4.0", args)
	}
}
