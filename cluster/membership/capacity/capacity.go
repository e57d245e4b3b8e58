// Package capacity decides whether data fits under a node's maxmemory. The server and the cluster tools share these rules, so that
// a plan predicts what the server admits. It performs no I/O.
package capacity

import (
	"math"

	"github.com/sextantdb/sextant/store/slot"
)

// The size of one migration job into a node that has to evict, and the larger allowance for it, as fractions of maxmemory.
const (
	jobsPerMaxMemory       = 32
	allowancesPerMaxMemory = 20
	marginsPerMaxMemory    = 100 // see Overdraft
)

// StandbyLimit returns how much memory a standby node with the given maxmemory may use. dispatch.Replayer.NearLimit enforces it.
func StandbyLimit(maxMemory int64) int64 { return maxMemory + maxMemory/16 }

// Node is the memory of a primary, in bytes.
type Node struct {
	Max       int64 // maxmemory; 0 is unlimited
	Used      int64 // what counts toward Max
	Evictable int64 // the part of Used that the eviction policy may free
	Cache     bool  // the node has an allkeys policy or cache databases, so it may evict incoming keys after their handoff
}

// Free returns how many bytes fit without eviction. It is negative above maxmemory.
func (n Node) Free() int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	return n.Max - n.Used
}

// SafeRoom returns how many bytes fit without eviction, less a margin for the writes and buffers during a move.
func (n Node) SafeRoom() int64 { return n.Free() - n.Max/allowancesPerMaxMemory }

// Evicts returns how many bytes of its own keys the node evicts to store size more bytes.
func (n Node) Evicts(size int64) int64 {
	if size <= n.Free() {
		return 0
	}
	return min(size-n.Free(), n.Evictable)
}

// MigrationRoom returns how many bytes a slot migration may bring. It may displace half of the evictable keys. Incoming keys cannot be
// evicted before the handoff, so a larger migration would leave the node little for its own slots and could then still fail.
func (n Node) MigrationRoom() int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	return max(n.Free()+n.Evictable/2, 0)
}

// MixedRoom is MigrationRoom for a move in jobs of JobBytes into a node with cache databases, whose keys of all databases take data
// bytes. As in a cache, the move may displace half of that. It must also fit if every incoming key is protected, and then leave enough
// of the caches for the last job to be admitted. It replaces Room if the source has other cache databases, or either node is too old
// to measure its protected keys.
func (n Node) MixedRoom(data int64) int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	return max(n.MigrationRoom(), n.Free()+min(data/2, n.Evictable-2*n.JobBytes()))
}

// JobBytes returns the size of one migration job for a node that has to evict. It fits into the Allowance.
func (n Node) JobBytes() int64 { return n.Max / jobsPerMaxMemory }

// Allowance returns by how many bytes a node may exceed maxmemory while it imports. The node then evicts after the handoff instead
// of during the copy, so a job that fails has evicted nothing. It also applies while the data seems to fit, because the memory that
// a command needs is known only after it has run.
func (n Node) Allowance() int64 {
	if n.Evictable == 0 && !n.Cache {
		return 0
	}
	return n.Max / allowancesPerMaxMemory
}

// CopyRoom returns how many more bytes an admitted job may bring, if the node keeps reserve bytes of its evictable keys. A cache may
// use the Allowance even without such keys: the slots of a full cache fill an empty node of the same size, give or take its buffers.
func (n Node) CopyRoom(reserve int64) int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	beyond := max(n.Evictable-reserve, 0)
	if n.Cache {
		beyond = max(beyond, n.Allowance())
	}
	return max(n.Free()+beyond, 0)
}

// Overdraft returns by how many bytes a node may exceed maxmemory while a NOEVICT job adds a frame of size bytes to received bytes.
// A job that may fill the Allowance gets a margin, so that it is Outgrown before the node evicts, even if the frame needs more memory
// than its size.
func (n Node) Overdraft(received, size int64) int64 {
	allowance := n.Allowance()
	if allowance == 0 || received+2*size <= allowance {
		return allowance
	}
	return allowance + n.Max/marginsPerMaxMemory + min(size, allowance)
}

// WouldEvict begins the message of a NOEVICT job that a target refuses because it exceeds JobRoom. The cluster tools look for it.
const WouldEvict = "OOM the target would evict its own keys before the handoff"

// JobRoom returns how many bytes the running jobs may bring before the node has to evict for them. A node that is above maxmemory
// has to evict the excess in any case, so that does not count against a job.
func (n Node) JobRoom() int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	return max(n.Free(), 0) + n.Max/allowancesPerMaxMemory
}

// Outgrown reports whether the node would have to evict for imports that hold received bytes, if it stored size more bytes.
func (n Node) Outgrown(received, size int64) bool {
	allowance := n.Allowance()
	return allowance > 0 && max(received, size) > allowance && size > n.Free()+allowance
}

// Split divides slots, in ascending order, into parts of at most limit bytes. A larger slot forms a part of its own.
func Split(slots *slot.Set, size func(slot.Slot) int64, limit int64) (parts []slot.Set) {
	var bytes int64
	for s := range slots.All {
		if len(parts) == 0 || bytes > 0 && bytes+size(s) > limit {
			parts, bytes = append(parts, slot.Set{}), 0
		}
		parts[len(parts)-1].Add(s)
		bytes += size(s)
	}
	return parts
}
