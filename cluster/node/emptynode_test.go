package node

import (
	"regexp"
	"runtime/pprof"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// primaryAndSpare returns a primary with all slots and a primary with none.
func primaryAndSpare(t *testing.T) (primary, spare *testNode) {
	all := form(t, 1)
	c := all[1].dial()
	require.Equal(t, "OK", c.do("CLUSTER", "REPLICATE", "NO", "ONE"))
	eventually(t, func() bool { return c.info("role") == "master" && all[1].shard.State().Admission.Holds == 0 }, "the replica is detached")
	return all[0], all[1]
}

func TestImportFailsWhileACommandNeedsAnEmptyNode(t *testing.T) {
	t.Parallel()
	primary, spare := primaryAndSpare(t)
	source, target := primary.dial(), spare.dial()
	const keys = 100
	for i := range keys {
		eventually(t, func() bool { return source.do("SET", "{k}"+strconv.Itoa(i), strings.Repeat("v", 100000)) == "OK" }, "a key is set")
	}
	at, id := source.do("CLUSTER", "KEYSLOT", "k"), target.do("CLUSTER", "MYID")
	eventually(t, func() bool {
		return source.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", at, at, "NODE", id, "RATE", "1000000") == "OK"
	}, "the export starts")
	eventually(t, func() bool { return spare.store.TotalKeys() > 0 }, "the import writes keys")

	// The command reports no keys, as if it had counted before the import. It is pending until its callback returns.
	finish := make(chan struct{})
	defer close(finish)
	_, queued := spare.cluster().Agent.Do(core.Admin{Kind: core.AdminReplicate, Node: "unknown"}, func(core.AdminReply) { <-finish })
	require.True(t, queued)
	eventually(t, func() bool {
		return strings.Contains(source.do("CLUSTER", "GETSLOTMIGRATIONS"), "needs the slots to be empty")
	}, "the job fails")
	require.EqualValues(t, keys, primary.store.TotalKeys())
}

// waitsInSubmit matches a goroutine of the next test that waits for stripes.
var waitsInSubmit = regexp.MustCompile(`BeginAll.*\n.*submit.*\n.*TestFormationCountsTheKey`)

func TestFormationCountsTheKeyOfARunningWrite(t *testing.T) {
	t.Parallel()
	primary, spare := primaryAndSpare(t)
	id, c := primary.dial().do("CLUSTER", "MYID"), spare.dial()
	at := slot.OfString("k")
	require.Equal(t, "OK", c.do("CLUSTER", "SETSLOT", strconv.Itoa(int(at)), "IMPORTING", id)) // or the key would be swept

	var write store.Txn
	write.Begin(spare.store, nowMs(), at)
	replies := make(chan core.AdminReply, 1)
	go func() { replies <- spare.cluster().FormationSubmit(core.Admin{Kind: core.AdminReplicate, Node: id}) }()
	eventually(t, func() bool {
		var stacks strings.Builder
		require.NoError(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return len(replies) > 0 || waitsInSubmit.MatchString(stacks.String())
	}, "formation waits for the stripes")
	write.SetString([]byte("k"), []byte("v"), store.NoExpire)
	write.End()
	require.Contains(t, (<-replies).Err, "must be empty")
}
