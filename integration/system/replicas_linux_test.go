//go:build integration

package system

import (
	"strings"

	"github.com/stretchr/testify/require"
)

// requireKeys accepts no excuse for a key that n lacks.
func (w *world) requireKeys(n *node, keys keySet) {
	require.NotEmpty(w.t, keys)
	has := keysOf(n.MustReply("KEYS", writtenKeys))
	for key := range keys {
		require.True(w.t, has[key], "%s lacks %s", n, key)
	}
}

// promoteAfterADisklessSync crashes a new primary before a rewrite of its AOF could have ended.
func promoteAfterADisklessSync(w *world, a, b, _ *node) {
	w.wait(1) // the clients write enough for a long rewrite
	w.slowSaves(b)
	b.Must("CONFIG", "SET", "repl-diskless-load", "swapdb")
	w.syncSlowly(b)
	w.end(b, slowLoad)
	w.promote(b)
	w.crash(a)
	w.awaitClients()
	w.crash(b)
}

// stopDuringAFullSync stops the only copy of a shard as soon as a restarted replica has asked for it.
func stopDuringAFullSync(w *world, a, b, _ *node) {
	w.crash(b)
	w.overflowBacklog(0)
	a.Must("CONFIG", "SET", "shutdown-timeout", 60, "rdb-key-save-delay", 5000)
	keys := keysOf(a.MustReply("KEYS", writtenKeys))
	a.AwaitInfo("connected_slaves", "0")
	w.start(b)
	a.AwaitInfo("connected_slaves", "1")
	w.stop(a)
	w.start(a)
	w.requireKeys(w.awaitPrimary(w.lanes[0]), keys)
}

// failAfterACatchUp delays a replica that has resumed its stream. It must not look fit for a promotion until it has the missed writes.
func failAfterACatchUp(w *world, a, b, _ *node) {
	w.breakLink(b)
	w.awaitClients()
	keys, resumed := keysOf(a.MustReply("KEYS", writtenKeys)), b.Number("slave_repl_offset")
	b.Must("CLIENT", "PAUSE", 600000, "WRITE")
	w.end(b, brokenLink)
	w.within(w.recoveryLimit(), b.name+" receives the stream", func() bool { return b.Number("slave_read_repl_offset") > resumed })
	require.Equal(w.t, "down", b.Info("master_link_status"))
	require.False(w.t, b.ready())
	b.Must("CLIENT", "UNPAUSE")
	b.AwaitInfo("master_link_status", "up")
	w.crash(a)
	w.requireKeys(b, keys)
}

func restartBesideADeadReplica(w *world, a, b, _ *node) {
	w.crash(b)
	w.within(w.recoveryLimit(), b.name+" is marked as failed", func() bool { return strings.Contains(a.Do("CLUSTER", "NODES"), "slave,fail ") })
	w.awaitClients()
	w.crash(a)
	w.start(a)
	w.requireService(failoverLimit)
}
