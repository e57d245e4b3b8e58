package node

import (
	"math"

	"github.com/sextantdb/sextant/cluster/node/internal/info"
)

// This file is the one account of the memory that a node holds beside its keys and values. used_memory and the maxmemory check
// both derive from it. docs/reference/memory.md lists every structure that can grow, and a new one belongs in both places.

// liveHeapBytes is the overhead on the Go heap that clients can increase quickly. Reading it takes no lock.
func (n *node) liveHeapBytes() int64 {
	return n.disp.Budget().ClientBytes() + n.search.QueryBytes() + n.registryBytes()
}

// registryBytes is the part of liveHeapBytes that the budget of working memory does not know.
func (n *node) registryBytes() int64 {
	return n.channels.Bytes() + n.disp.Tracking().Bytes() + n.scripts.CacheBytes() + n.search.Bytes()
}

// slowOverhead returns the rest of the overhead, which takes locks to read.
func (n *node) slowOverhead() info.Overhead {
	lua := n.scripts.Numbers()
	return info.Overhead{
		Startup:      n.startupBytes,
		Backlog:      n.repl.Stream.HeldBytes(),
		Functions:    lua.FunctionBytes,
		Interpreters: lua.EvalVMBytes + lua.FunctionVMBytes,
		Users:        n.acl.Bytes(),
		Logs:         n.aclLog.Bytes() + n.slowlog.Bytes() + n.largeRequests.Bytes() + n.largeReplies.Bytes(),
		Histograms:   n.commands.Bytes(),
		Compression:  n.store.CompressionStats().Bytes,
	}
}

// besidesNow is what counts towards maxmemory beside the keyspace.
func (n *node) besidesNow() int64 {
	return n.besides.Load() + n.registryBytes() + n.store.ExcessSlackBytes() + n.disp.Budget().Counted(n.cfg.Now().MaxMemory)
}

// weighBesides refreshes the slow part of besidesNow. The cron calls it.
func (n *node) weighBesides() {
	v := n.cfg.Now()
	if v.MaxMemory == 0 {
		n.store.SetCompressionLimit(math.MaxInt64)
		return
	}
	o := n.slowOverhead()
	o.Backlog = min(o.Backlog, v.ReplBacklogSize) // evictions add to what slow replicas hold, so counting it would feed back
	n.besides.Store(o.Total())
	if !v.ValueCompression { // the dispatcher sets the limit only while compression is on, but values stay compressed after that
		n.store.SetCompressionLimit(max(v.MaxMemory-n.besidesNow(), 1))
	}
}

// recountBesides is weighBesides before a command is refused, at most once a millisecond.
func (n *node) recountBesides() {
	if now := nowMs(); n.weighedMs.Swap(now) != now {
		n.weighBesides()
	}
}

// Shares of maxmemory for caches that are limited by size.
const (
	minScriptCache   = 8 << 20
	scriptCacheShare = 4
	fullScriptCache  = 4 << 20 // on a node that cannot evict keys to make room for it
	minBufferPools   = 4 << 20
	bufferPoolShare  = 64
)

// scriptCacheLimit is lua.Options.CacheLimit.
func (n *node) scriptCacheLimit() int64 {
	maxMemory := n.cfg.Now().MaxMemory
	if maxMemory == 0 {
		return 0
	}
	if n.disp.Full() {
		return fullScriptCache
	}
	return max(minScriptCache, maxMemory/scriptCacheShare)
}

// bufferPoolLimit is server.Settings.PoolMemory. The pools do not count towards maxmemory, because a large request would
// then cause evictions after it has ended.
func bufferPoolLimit(maxMemory int64) int64 {
	if maxMemory == 0 {
		return 0
	}
	return minBufferPools + maxMemory/bufferPoolShare
}
