package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestArchiveFindingsUseTheWorstReport(t *testing.T) {
	member := func(info string) Member { return Member{Report: ParseReport(resp.ParseInfo(info))} }
	require.Nil(t, archiveOf([]Member{member("archive_id:\n"), {}}))
	current := member("archive_id:x\narchive_lag_ms:1500\n")
	require.Empty(t, archiveOf([]Member{current}).findings())
	found := archiveOf([]Member{member("archive_id:x\narchive_lag_ms:90000\narchive_waiting_for:shard b\narchive_clock_skew_ms:700\n"), current}).findings()
	require.Len(t, found, 2)
	require.Equal(t, "the archive is 1m30s behind, and waits for shard b", found[0].Summary)
	require.Equal(t, ClockSkew, found[1].Kind())
}
