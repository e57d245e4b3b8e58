package replay

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyBitfieldsThatTheStreamLacksAreSuspect(t *testing.T) {
	var u Unreplicated
	info := func(run string, offset, calls, failed int) map[string]string {
		return map[string]string{
			"run_id": run, "master_repl_offset": fmt.Sprint(offset),
			"cmdstat_bitfield": fmt.Sprintf("calls=%d,usec=9,rejected_calls=7,failed_calls=%d", calls, failed),
		}
	}
	stream := func(name string, end int64) bool { return u.Advance(Command{Argv: []string{name}, End: end}) }
	u.Reset(info("a", 10, 5, 0))
	require.False(t, stream("BITFIELD", 10), "it precedes the reset")
	require.False(t, stream("BITFIELD", 20))
	require.False(t, u.Sample(info("a", 30, 8, 1)))
	require.False(t, stream("BITFIELD", 30), "two were replicated, and one has failed")

	require.False(t, u.Sample(info("a", 50, 10, 1)))
	require.False(t, stream("BITFIELD", 40))
	require.False(t, stream("BITFIELD", 40), "a repeated command counts once")
	require.True(t, stream("BITFIELD", 60), "a later call does not stand in for the missing one")
	require.False(t, u.Sample(info("a", 60, 11, 1)))

	require.True(t, u.Sample(info("a", 60, 12, 1)), "the stream is idle")
	require.True(t, u.Sample(info("b", 60, 12, 1)), "the counters of another process say nothing")

	failed := info("b", 60, 12, 1)
	failed["cmdstat_JSON.MSET"] = "calls=1,failed_calls=1"
	require.True(t, u.Sample(failed))
	require.False(t, u.Sample(failed))
}
