package node

import (
	"context"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/memlimit"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store"
	values "github.com/sextantdb/sextant/store/value"
)

// A full sync from a primary. repl-diskless-load says which way it comes:
//
//	swapdb       parsed from the socket into the store's shadow; exchanged when complete
//	disabled     received into a file and checked; then loaded into the shadow if the node
//	             has data and both copies fit (see withinBound), else in place
//	on-empty-db  parsed from the socket in place if the node has no data, else as disabled
//	flush-before-load  parsed from the socket in place; whatever the node has is dropped for it
//
// Beside the old data clients go on reading (INFO's async_loading) and a primary that dies
// meanwhile costs nothing; swapdb lets them read only if that data is of the same history, as Redis does. In place
// they are answered LOADING once it takes longer than loadingPatience.

func loadModes() map[config.DisklessLoad]repl.LoadMode {
	return map[config.DisklessLoad]repl.LoadMode{
		config.DisklessLoadDisabled: repl.LoadFile, config.DisklessLoadOnEmptyDB: repl.LoadOnEmpty, config.DisklessLoadSwapDB: repl.LoadShadow,
		config.DisklessLoadFlush: repl.LoadFlush,
	}
}

// withinBound reports whether the configuration allows two copies of the data that take bytes together.
func withinBound(v *config.Values, bytes int64) bool {
	return v.ReplDisklessLoad == config.DisklessLoadSwapDB || v.MaxMemory == 0 || bytes <= v.MaxMemory
}

// replTarget is the keyspace as the goal of full syncs.
func (n *node) replTarget() repl.Target {
	target := repl.StoreTarget{
		Store: n.store, Now: nowMs, Libraries: n.libraries.replace, Migration: n.migration.replace,
		Room: func(bytes int64) bool {
			v, used := n.cfg.Now(), n.memoryNow().Used
			headroom, _ := systemHeadroom()
			return memlimit.Sync{
				Bytes: bytes, Used: used, Headroom: headroom, BothFit: withinBound(v, used+bytes) && roomFor(bytes),
				Swap: v.ReplDisklessLoad == config.DisklessLoadSwapDB, Refused: n.pacing.refusedLoad.Load(),
			}.KeepsOldData()
		},
		Limits: func() values.Limits { return limitsOf(n.cfg.Now()) },
		Policy: func() store.Policy { return clockPolicy(n.cfg.Now()) },
		Loading: func(how repl.LoadHow, on bool) {
			if how == repl.LoadAside {
				n.setLoading(shard.LoadInBackground, on)
				return
			}
			n.setLoading(shard.LoadSync, on)
			if on && how == repl.LoadInPlace {
				n.syncFiles.cancelSaves()
			}
		},
		Replaced: func() {
			n.markers.Synced()
			n.resumePersistence()
			n.disp.Changed(nowMs())
		},
		Pace: func() func() {
			pace := n.loadPace()
			return func() { _ = pace.Wait(context.Background()) } // it can only run out
		},
	}
	return moduleTarget{target, n}
}

// filesAhead reports whether the data files hold more than memory does, so that no automatic save may replace them.
func (n *node) filesAhead() bool { return n.loading() || n.repl.Flushed() }
