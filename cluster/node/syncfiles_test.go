package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPromotionWaitsForAFileThatLoadsInPlace(t *testing.T) {
	t.Parallel()
	p, r := primary(t, 100), serve(t)
	c := r.dial()
	require.Equal(t, "OK", c.do("SET", "old", "1"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "maxmemory", "1", "key-load-delay", "1000000"))
	follow(t, c, p.port)
	eventually(t, r.loading, "the replica has no room for two copies")
	p.Stop()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "1000"))
	r.repl.Promote(nil)
	require.Equal(t, "100", c.do("DBSIZE"))
}

func TestReceivedFileBecomesTheAOFBase(t *testing.T) {
	t.Parallel()
	for _, diskless := range []string{"yes", "no"} {
		p, r := primary(t, 100, "repl-diskless-sync", diskless), serve(t, "appendonly", "yes", "rdb-key-save-delay", "10000000")
		pc, c := p.dial(), r.dial()
		require.Equal(t, "OK", c.do("SET", "old", "1"))
		c.do("BGREWRITEAOF")
		follow(t, c, p.port)
		r.awaitCopy(p)
		require.Equal(t, "0", c.info("aof_rewrites"))
		at, err := r.aof.PeekPosition()
		require.NoError(t, err)
		require.Equal(t, p.repl.Status().ID, at.ID)
		require.Equal(t, "OK", pc.do("SELECT", "2"))
		require.Equal(t, "1", pc.do("INCR", "later"))
		require.Equal(t, "[0 1]", pc.do("WAITAOF", "0", "1", "0"))
		require.Equal(t, pc.do("DEBUG", "DIGEST"), r.again("appendonly", "yes").dial().do("DEBUG", "DIGEST"))
	}
}

func TestFullSyncPreemptsACheckpoint(t *testing.T) {
	t.Parallel()
	p := primary(t, 100, "save", "3600 1", "appendonly", "no", "rdb-key-save-delay", "10000000")
	p.saver.RequestCheckpoint()
	eventually(t, p.persist.Saving, "the checkpoint runs")
	r := serve(t, p.replicaOf()...)
	eventually(t, func() bool { return r.repl.Status().Syncing }, "the sync begins")
	require.Equal(t, "OK", p.dial().do("CONFIG", "SET", "rdb-key-save-delay", "0"))
	eventually(t, func() bool { return !p.saver.CheckpointPending() }, "the checkpoint follows")
}

func TestStopDuringTheLoadKeepsTheReceivedFile(t *testing.T) {
	t.Parallel()
	p, r := primary(t, 1000), serve(t, "appendonly", "yes", "key-load-delay", "100000")
	follow(t, r.dial(), p.port)
	eventually(t, r.loading, "the replica loads")
	p.Stop()
	require.Nil(t, r.freezeUnlessLoading(), "a shutdown does not wait for the load")
	require.Equal(t, "1000", r.again().dial().do("DBSIZE"))
}

func TestShutdownDuringALoadBesideTheOldData(t *testing.T) {
	t.Parallel()
	for name, wantKeys := range map[string]string{"default": "1000", "appendonly": "1000", "SAVE": "1", "promoted": "1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := primary(t, 1000)
			r := serve(t, "save", "3600 1", "key-load-delay", "100000", "appendonly", map[bool]string{true: "yes", false: "no"}[name == "appendonly"])
			c := r.dial()
			require.Equal(t, "OK", c.do("SET", "old", "1"))
			follow(t, c, p.port)
			eventually(t, func() bool { return r.repl.Status().Beside }, "the replica loads")
			p.Stop()
			var words []string
			switch name {
			case "SAVE":
				words = []string{name}
			case "promoted":
				r.repl.Promote(nil)
			}
			r.shutDownCleanly(words...)
			r = r.again() // keeps the AOF if it had one
			require.Equal(t, wantKeys, r.dial().do("DBSIZE"))
			require.Equal(t, wantKeys == "1", r.boot.Recovery.Complete)
		})
	}
}
