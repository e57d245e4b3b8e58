//go:build integration

package system

import "github.com/stretchr/testify/require"

// outliveTheSource crashes a primary while its replica, which has no room for two copies, loads a full sync.
// The replica must finish the load, and its AOF must then hold the data without a rewrite.
func outliveTheSource(w *world, a, b, _ *node) {
	w.wait(1) // the clients write enough for a long load
	w.slowSaves(b)
	b.Must("CONFIG", "SET", "maxmemory", 1)
	w.syncSlowly(b)
	w.within(w.recoveryLimit(), b.name+" loads in place", func() bool { return b.Info("loading") == "1" })
	w.crash(a)
	b.MustRetry("CONFIG", "SET", "maxmemory", 0)
	w.end(b, slowLoad)
	w.within(w.recoveryLimit(), b.name+" has a complete AOF", func() bool {
		return b.Number("loading")+b.Number("aof_rewrite_scheduled")+b.Number("aof_rewrite_in_progress") == 0
	})
	require.Zero(w.t, b.Number("aof_rewrites"))
	b.Must("CLIENT", "PAUSE", 600_000, "WRITE") // the replica may be promoted before its crash
	keys := keysOf(b.MustReply("KEYS", writtenKeys))
	require.NotEmpty(w.t, keys)
	w.crash(b)
	require.Equal(w.t, keys, b.last.files())
}
