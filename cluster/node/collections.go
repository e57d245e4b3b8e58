package node

import (
	"math/rand/v2"
	"sync"

	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/bitmap"
	"github.com/sextantdb/sextant/resp/command/geo"
	"github.com/sextantdb/sextant/resp/command/hash"
	"github.com/sextantdb/sextant/resp/command/hll"
	lists "github.com/sextantdb/sextant/resp/command/list"
	"github.com/sextantdb/sextant/resp/command/pubsub"
	sets "github.com/sextantdb/sextant/resp/command/set"
	"github.com/sextantdb/sextant/resp/command/sorting"
	streams "github.com/sextantdb/sextant/resp/command/stream"
	"github.com/sextantdb/sextant/resp/command/zset"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	values "github.com/sextantdb/sextant/store/value"
)

// collections are what the families of hashes, sets and the like ask for. To add one: a field,
// a line in commands, and its settings below.
type collections struct {
	hash hash.Options
	set  sets.Options
	list lists.Options
	zset zset.Options
	bits bitmap.Options
	hll  hll.Options
	geo  geo.Options
	sort sorting.Options

	filters        func() *admin.FilterDefaults
	filtersIgnored func()

	series timeseries.Options
	stream streams.Options
	pub    pubsub.Deps
	mover  *migrate.Mover  // nil in a table that is only read
	search *search.Service // likewise
}

func (c collections) commands() [][]command.Command {
	zsets := zset.Commands(c.zset)
	c.geo.ZAdd = command.Handler(zsets, "ZADD")
	return [][]command.Command{
		hash.Commands(c.hash),
		sets.Commands(c.set),
		lists.Commands(c.list), lists.Blocking(c.list),
		zsets, zset.Blocking(c.zset),
		bitmap.Commands(c.bits),
		hll.Commands(c.hll),
		geo.Commands(c.geo),
		sorting.Commands(c.sort),
		streams.Commands(c.stream),
		admin.ConfiguredModules(c.filters, c.filtersIgnored),
		timeseries.Commands(c.series),
		search.Commands(c.search),
		pubsub.Commands(c.pub),
		migrate.Commands(c.mover),
	}
}

func (n *node) collections(p clustermode.Parts) collections {
	return collections{
		mover: n.mover, search: n.search,
		hash: hash.Options{Limits: n.limits, Rand: rand.Uint64},
		set: sets.Options{
			Limits: n.limits, Rand: rand.Uint64,
			LazyServerDel: func() bool { return n.cfg.Now().LazyfreeLazyServerDel },
		},
		list: lists.Options{Limits: n.limits},
		zset: zset.Options{Limits: n.limits, Rand: rand.Uint64},
		bits: bitmap.Options{MaxBulk: n.maxBulk},
		hll:  hll.Options{SparseMax: func() int { return int(n.cfg.Now().HLLSparseMaxBytes) }, Rand: rand.Uint64},
		geo:  geo.Options{Limits: n.limits},
		sort: sorting.Options{Cluster: n.cfg.Now().ClusterEnabled, SingleShard: p.SingleShard, Groups: n.store.Groups, Limits: n.limits},

		filters: func() *admin.FilterDefaults { return &n.cfg.Now().Filters },
		filtersIgnored: sync.OnceFunc(func() {
			n.log.Warning("The AOF or the primary created a filter without parameters, so it has the built-in defaults instead of bf-* and cf-*. " +
				"If Redis wrote the command, the filter may fill up sooner or be less accurate: use an RDB file or sextant cluster import.")
		}),

		series: seriesOptions(n.cfg, n.store, func() { n.repl.NoteNewSeries(func() map[string]string { return config.SeriesDefaults(n.cfg) }) }),
		stream: streams.Options{Limits: n.limits},
		pub:    n.pubsubDeps(p),
	}
}

func (n *node) maxBulk() int64 { return n.cfg.Now().ProtoMaxBulkLen }

// limits are what limitsOf says now.
func (n *node) limits() *values.Limits { return n.limitsNow.from(n.cfg.Now(), limitsOf) }

// limitsOf are the sizes up to which collections are kept compact.
func limitsOf(v *config.Values) values.Limits {
	return values.Limits{
		HashEntries: int(v.HashMaxListpackEntries), HashValue: int(v.HashMaxListpackValue),
		SetIntset: int(v.SetMaxIntsetEntries), SetEntries: int(v.SetMaxListpackEntries), SetValue: int(v.SetMaxListpackValue),
		ZSetEntries: int(v.ZSetMaxListpackEntries), ZSetValue: int(v.ZSetMaxListpackValue),
		PackedEntries: values.UsualLimits().PackedEntries,
		ListSize:      int(v.ListMaxListpackSize), ListDepth: int(v.ListCompressDepth),
		StreamBytes: int(v.StreamNodeMaxBytes), StreamEntries: int(v.StreamNodeMaxEntries),
		StreamDedup: values.StreamDedupWindow{Seconds: v.StreamIdmpDuration, Messages: v.StreamIdmpMaxSize},
	}
}

func seriesOptions(cfg *config.Config, s *store.Store, replicated func()) timeseries.Options {
	o := timeseries.Options{Replicated: replicated, Defaults: func() series.Settings { return cfg.Now().Series }}
	if cfg.Now().ClusterEnabled {
		o.Slot = s.Slot
	}
	return o
}
