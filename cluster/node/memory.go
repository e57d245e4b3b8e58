package node

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/info"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store"
)

// memSample is where the keyspace's memory went when it was last looked at: looking needs
// every stripe in turn, so the node does it once a second and INFO shows that.
type memSample struct {
	store.MemStats
	stale, volatile int64 // see Txn.StaleKeys
}

func (m *memSample) blocks() int64 { return m.Entries.Block + m.Values.Block + m.Tables.Block }
func (m *memSample) asked() int64  { return m.Entries.Asked + m.Values.Asked + m.Tables.Asked }
func (m *memSample) tables() int64 { return m.Tables.Block + m.Directories }

// sampler keeps the newest sample.
type sampler struct{ p atomic.Pointer[memSample] }

func (n *node) mem() *memSample {
	if m := n.sample.p.Load(); m != nil {
		return m
	}
	return new(memSample)
}

// moved is how many blocks defragmentation moved.
func (n *node) moved() int64 {
	m := n.mem()
	return m.Entries.Moves + m.Values.Moves + m.Tables.Moves
}

// stalePercent estimates the share of keys with an expiry time that have expired but are not deleted yet.
func (n *node) stalePercent() float64 {
	m := n.mem()
	return 100 * float64(m.stale) / float64(max(m.volatile, 1))
}

// idleCodeMs is how long a script keeps its compiled code without running, at least.
const idleCodeMs = 30_000

// dropIdleCode frees the compiled code of unused scripts when that is due. The cron calls it.
func (n *node) dropIdleCode(round int) {
	if round%int(idleCodeMs/host.PulseEvery.Milliseconds()) == 0 {
		n.scripts.DropIdleCode()
	}
}

// sampleMemory adds up the stripes, one after the other.
func (n *node) sampleMemory() {
	var t store.Txn
	sum := new(memSample)
	now := nowMs()
	for i := range n.store.Stripes() {
		t.BeginStripe(n.store, now, i)
		m := t.MemStats()
		stale, volatile := t.StaleKeys()
		t.End()
		sum.stale, sum.volatile = sum.stale+stale, sum.volatile+volatile
		sum.Entries.Add(m.Entries)
		sum.Tables.Add(m.Tables)
		sum.Objects += m.Objects
		sum.Directories += m.Directories
		sum.Garbage += m.Garbage
		sum.Watched += m.Watched
	}
	sum.Values = n.store.PoolStats() // includes the blocks of collections
	n.sample.p.Store(sum)
}

// memoryPeak is kept by whoever asks or evicts; it never falls until CONFIG RESETSTAT.
type memoryPeak struct{ n atomic.Int64 }

func (p *memoryPeak) see(n int64) int64 {
	for {
		old := p.n.Load()
		if n <= old {
			return old
		}
		if p.n.CompareAndSwap(old, n) {
			return n
		}
	}
}

func (n *node) memoryNow() (m info.Memory) {
	k := n.store.Stats()
	m.Parts = n.slowOverhead()
	m.Clients, m.Replicas = n.clientBytes()
	overhead := m.Parts.Total() + n.liveHeapBytes() + n.store.ExcessSlackBytes() // what replicas wait for is in the backlog's blocks
	m.UncountedWorking = n.disp.Budget().Uncounted(n.cfg.Now().MaxMemory)
	overhead += n.disp.Budget().Retained()
	m.Used = k.UsedBytes + overhead
	if caches := n.store.EvictionScope().Caches; !caches.Empty() {
		m.Caches = n.store.CacheBytes()
		if caches.Has(0) { // the indexes shrink with their keys
			m.Caches += n.search.IndexBytes()
		}
		transient := n.disp.Budget().Used() + max(m.Parts.Backlog-n.cfg.Now().ReplBacklogSize, 0)
		m.Protected = max(m.Used-m.Caches-transient, 0)
	}
	m.Peak = n.peak.see(m.Used)
	m.RSS = process.ResidentBytes()
	m.Overhead = min(m.Used, overhead+n.mem().tables())
	m.Dataset = m.Used - m.Overhead
	m.Allocated = n.mem().blocks()
	m.Active = max(k.MappedBytes-k.FreeBytes, m.Allocated)
	m.Resident = m.Active + k.DirtyBytes
	return m
}

// memoryAdmin implements the MEMORY subcommands that act on the node.
type memoryAdmin struct{ n *node }

func (m memoryAdmin) Stats() (s admin.MemoryStats) {
	n := m.n
	now := n.memoryNow()
	k := n.store.Stats()
	s = admin.MemoryStats{
		Peak: now.Peak, Total: now.Used, Startup: now.Parts.Startup, ReplicationBacklog: now.Parts.Backlog,
		ClientsReplicas: now.Replicas, ClientsNormal: now.Clients, Keyspace: k, RSS: now.RSS,
		AllocatorActive: now.Active, AllocatorAllocated: now.Allocated, AllocatorResident: now.Resident,
		Clients: n.srv.Stats.Connected.Load(),
	}
	for db := range n.store.Databases() {
		if keys := n.store.DBSize(db); keys > 0 {
			s.KeysCount += keys
			s.DBs = append(s.DBs, admin.DBMemory{DB: db, MainBytes: keys * 16, ExpiresBytes: n.store.Expires(db) * 8})
		}
	}
	return s
}

func (m memoryAdmin) Purge() {
	m.n.store.ReleaseFree(1 << 62)
	if !m.n.cfg.Embedded { // the Go heap belongs to the host program
		debug.FreeOSMemory()
	}
}

func (m memoryAdmin) AllocatorStats() string {
	k := m.n.store.Stats()
	var g runtime.MemStats
	runtime.ReadMemStats(&g)
	return fmt.Sprintf("arena: mapped %d, blocks %d (asked %d), free %d, tables %d, moved %d blocks\n"+
		"go heap: in use %d, idle %d, released %d, collections %d, pause total %v\n",
		k.MappedBytes, m.n.mem().blocks(), m.n.mem().asked(), k.FreeBytes, m.n.mem().tables(), m.n.moved(),
		g.HeapInuse, g.HeapIdle, g.HeapReleased, g.NumGC, time.Duration(g.PauseTotalNs))
}
