package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/importer"
)

func TestImportResultFollowsABoundedKeyList(t *testing.T) {
	var out strings.Builder
	term := &terminal{out: &out, err: &out}
	done := importer.Imported{Altered: []string{"rounded"}, Unverified: slices.Repeat([]string{"stale"}, maxUnverifiedLines+7)}
	require.NoError(t, printImported(term, done, false, false))
	require.Regexp(t, `(?s)7 more keys.*\n\[OK\][^\n]*1 key altered, 107 keys not verified\.\n$`, out.String())
	require.Equal(t, maxUnverifiedLines, strings.Count(out.String(), "stale"))

	require.ErrorIs(t, printImported(term, done, false, true), errInexact)
	require.Regexp(t, `\n\[ERR\][^\n]*1 key altered[^\n]*\n$`, out.String())
	require.ErrorIs(t, printImported(term, done, true, true), errInexact)
	require.Regexp(t, `\{"ok":false,.*"exact":false\}\n$`, out.String())
	require.NoError(t, printImported(term, importer.Imported{Skipped: []string{"the search indexes are skipped"}}, false, false))
	require.Regexp(t, `\n\[OK\][^\n]*the search indexes are skipped[^\n]*\n$`, out.String())
	require.NoError(t, printImported(term, importer.Imported{Exact: true}, false, true))
	require.Regexp(t, `Switch the applications now\.\n$`, out.String())
}

func TestImportLogEndsWithItsState(t *testing.T) {
	var out strings.Builder
	report := importReporter(&terminal{err: &out}, false)
	for commands, want := range []string{"Not ready", "Ready", "Ready", "Not ready"} {
		status := importer.ImportStatus{Ready: want == "Ready", Shards: []importer.ShardStatus{{Commands: int64(commands)}}}
		report(status)
		require.Regexp(t, `>>> `+want+`.*\n$`, out.String())
		length := out.Len()
		report(status)
		require.Equal(t, length, out.Len(), "an idle import prints nothing")
	}
}
