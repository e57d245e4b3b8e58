package search

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	defaultTimeout = 30 * time.Second
	maxTimeout     = 10 * time.Minute

	// queryLimit is 1/queryShare of maxmemory, within these bounds.
	queryShare    = 8
	minQueryBytes = 4 << 20
	maxQueryBytes = 1 << 30

	errQueryMemory resp.Error = "OOM The running search queries and open cursors have reached their memory limit"
)

// Deps is what the Service uses of any node. All fields are required, and any goroutine may call the functions.
type Deps struct {
	Store *store.Store
	Spawn func(func())
	// Loading reports whether a load is filling the served databases.
	Loading func() bool
	// Partial reports whether the store has a part of a dropped script's writes.
	Partial func() bool
	// OutOfMemory reports whether maxmemory refuses writes.
	OutOfMemory func() bool
	MaxMemory   func() int64
	// Room is what the node leaves of maxmemory. It may be negative.
	Room func() int64
	// Eviction returns the keys that the node may evict.
	Eviction func() store.EvictionScope
	// WorkingRoom is the unused part of the node's budget of working memory. It may be negative.
	WorkingRoom func() int64
	// DataRoom is Room without the working memory. It is very large on a node that does not enforce maxmemory.
	DataRoom func() int64
	// Evicts reports whether the node has keys that it may evict now.
	Evicts func() bool
	// Writes is not called before Start.
	Writes func() Writes
	// Commit waits until a read may reveal the writes so far.
	Commit func(context.Context) error
	// Finished reports the duration of a command that ran in the background.
	Finished func(argv [][]byte, client string, took time.Duration)
	// Defaults returns the current settings.
	Defaults func() Defaults
	// Skipped reports the definitions of a data file that cannot be used.
	Skipped func(error)
	// GraphDir returns the directory of the graph cache, and whether a restart would load keys. GraphFailed reports an error of the cache.
	GraphDir    func() (dir string, saves bool)
	GraphFailed func(error)
}

// Writes is the part of the dispatcher that delays writes and runs those of the node itself.
type Writes interface {
	SetBacklog(dispatch.Backlog)
	AwaitBacklog(done <-chan struct{})
	Delays(s slot.Slot, write bool) bool
	NewUnits() *dispatch.Units
}

// Service is safe for concurrent use.
type Service struct {
	// Immutable after Start.
	deps                Deps
	cluster             *Cluster // nil on a standalone server
	ctx                 context.Context
	stop                context.CancelFunc
	indexer             *indexer
	turns               turns
	runners             *runners
	queries, subqueries priority
	seriesRounds        chan struct{} // see maxRounds

	// loaded has the definitions in a cluster node's data files, which do not take effect. The goroutine that loads data writes it.
	loaded atomic.Pointer[catalog.Catalog]
	// decoded is the last result of decodeShared. Any goroutine may replace it.
	decoded atomic.Pointer[decodedCatalog]

	cursors  cursors
	claims   claims
	coverage atomic.Pointer[coverage] // of the last view that a query has used
	memory   queryMemory
	waiters  atomic.Int64 // queries that wait for memory
	retries  stat.Counter

	seriesPause scatterPause
	scattered   stat.Counter
}

// New returns a Service without indexes.
func New(d Deps) *Service {
	s := &Service{deps: d, turns: newTurns(), queries: make(priority, 1), subqueries: make(priority, 1)}
	s.loaded.Store(new(catalog.Catalog))
	s.seriesRounds = make(chan struct{}, maxRounds)
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.runners = &runners{spawn: d.Spawn, done: s.ctx.Done(), jobs: make(chan func())}
	s.indexer = newIndexer(d, s.ctx.Done())
	s.cursors.open, s.claims.open = map[int64]*cursor{}, map[*claim]struct{}{}
	return s
}

// Start must precede the load of the data.
func (s *Service) Start() {
	s.deps.Spawn(func() { s.indexer.scan(s.ctx) })
	s.deps.Spawn(s.keepGraphs)
}

// Close ends the goroutines and the running queries.
func (s *Service) Close() { s.stop() }

func (s *Service) catalog() catalog.Catalog { return s.indexer.current.Load().catalog }

// Bytes is the memory of the indexes and their queues. It takes no lock.
func (s *Service) Bytes() int64 {
	return s.indexer.memory.indexes.Load() + s.indexer.memory.queued.Load()
}

// QueryBytes is the working memory of queries and cursors. It takes no lock.
func (s *Service) QueryBytes() int64 { return s.memory.total.Load() }

// Waiters is the number of queries that wait for memory. It takes no lock.
func (s *Service) Waiters() int64 { return s.waiters.Load() }

// building counts the unfinished builds. Unlike FT.INFO, it ignores the vectors of later writes, which may never all be linked.
func (s *Service) building() (n int64) {
	for _, x := range s.indexer.current.Load().all {
		if !x.complete.Load() || x.predecessor.Load() != nil {
			n++
		}
	}
	return n
}

// Register adds the INFO fields.
func (s *Service) Register(section *stat.Section) {
	section.Int("search_number_of_indexes", "search indexes", stat.Gauge, func() int64 { return int64(s.catalog().Len()) })
	section.Int("search_number_of_dictionaries", "dictionaries of FT.SPELLCHECK", stat.Gauge, func() int64 { return int64(s.catalog().Dictionaries()) })
	section.Int("search_indexes_building", "indexes that this node has not finished building", stat.Gauge, s.building)
	section.Int("search_used_memory_indexes", "bytes of this node's indexes, and those reserved for their builds", stat.Gauge, s.indexer.memory.indexes.Load)
	section.Int("search_queue_bytes", "bytes of documents that wait to be indexed", stat.Gauge, s.indexer.memory.queued.Load)
	section.Int("search_query_bytes", "bytes of running queries and open cursors", stat.Gauge, s.QueryBytes)
	section.Int("search_cursors", "open cursors", stat.Gauge, func() int64 { return s.cursors.count(nil) })
	section.Counted("search_write_waits", "times that a full indexing queue made writes wait", &s.indexer.throttle.overflows)
	section.Counted("search_retries", "rounds that queries repeated because a shard was unavailable or slots moved", &s.retries)
	section.Counted("search_scattered_queries", "small queries that this node and all shards answered on their event loops", &s.scattered)
}

// Findings reports indexes that this node cannot query.
func (s *Service) Findings() []health.Finding {
	switch n := s.building(); {
	case n == 0:
		return nil
	case s.indexer.stalled.Load():
		return []health.Finding{{
			Code: "search-index-out-of-memory", Severity: health.Degraded,
			Summary: fmt.Sprintf("search indexes that do not fit into maxmemory: %d", n), Advice: "Raise maxmemory, add shards or drop an index.",
		}}
	default:
		return []health.Finding{{
			Code: "search-index-building", Severity: health.Warning,
			Summary: fmt.Sprintf("search indexes that are being built: %d", n),
			Advice:  "Queries of a new index or field wait for the primaries, and vector searches are slower. FT._STATUS shows the progress.",
		}}
	}
}
