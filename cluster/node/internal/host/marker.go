package host

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/stat"
)

var errStoringRestore = errors.New("the restored data must be saved first")

// Markers appends a primary's markers and brings the data files up to them. It is safe for concurrent use.
type Markers struct {
	// Immutable.
	repl    *repl.Engine
	files   *persist.Manager
	dir     *datadir.Dir
	config  func() *config.Values
	log     *logging.Log
	spawn   func(func())
	saveNow func(reason error) error

	syncTo atomic.Int64 // the offset up to which the AOF must be durable
	parsed atomic.Pointer[parsedMarker]

	peeking sync.Mutex // held while FilesChanged reads the files; taken before the AOF's locks
	// filesEnd is where the files ended at the start or at the last FilesChanged, or nil. Written by Init, then under peeking.
	filesEnd atomic.Pointer[shard.Position]
	hadAOF   atomic.Bool // set when the AOF is switched on; a restart may load it even after CONFIG SET appendonly no
}

// NewMarkers returns the markers of a node. saveNow must write the RDB file before it returns.
func NewMarkers(e Env, r *repl.Engine, files *persist.Manager, dir *datadir.Dir, saveNow func(reason error) error) *Markers {
	return &Markers{repl: r, files: files, dir: dir, config: e.Config.Now, log: e.Log, spawn: e.Spawn, saveNow: saveNow}
}

// Init records where the data files end before the load, and whether the node starts with an AOF.
func (m *Markers) Init(filesEnd *shard.Position, appendOnly bool) {
	m.filesEnd.Store(filesEnd)
	m.hadAOF.Store(appendOnly)
}

// AOFEnabled records that the AOF has been switched on.
func (m *Markers) AOFEnabled() { m.hadAOF.Store(true) }

// Append performs shard.TaskMark.
func (m *Markers) Append(marker bus.ShardMarker, save shard.Urgency) {
	v := m.config()
	release := m.repl.Quiesce() // no snapshot begins between the request and the marker
	if isUnmarked(m.filesEnd.Load()) && config.IsCache(v) && save != shard.SaveFirst {
		m.files.Saver.ForceCheckpoint() // the record names its keepers until this file is replaced
	}
	if save == shard.SaveLater {
		m.repl.AppendMarker(marker.String())
		release()
		return
	}
	if !v.AppendOnly {
		m.files.Saver.RequestCheckpoint()
	}
	m.syncTo.Store(math.MaxInt64) // a report that has the marker must also be unsaved
	m.syncTo.Store(m.repl.AppendMarker(marker.String()))
	release()
	switch {
	case save == shard.SaveFirst:
		m.store(v)
	case v.AppendOnly:
		m.spawn(func() { m.store(v) }) // under any appendfsync
	}
}

func (m *Markers) store(v *config.Values) {
	var err error
	if v.AppendOnly {
		err = m.files.AOF.Flush(true)
	} else {
		err = m.saveNow(errStoringRestore)
	}
	if err != nil {
		m.log.Warn("Cannot store this primary's epoch in the data files: {error}", zap.Error(err))
	}
}

// Synced runs after a full sync, before the stream continues. It saves unless the RDB file came with that sync. The AOF
// adopts that file or rewrites itself.
func (m *Markers) Synced() {
	m.syncTo.Store(0)
	m.FilesChanged()
	v := m.config()
	if !v.ClusterEnabled || v.AppendOnly {
		return
	}
	saving := m.files.Saving() // that save may hold the replaced data
	h, offset := m.repl.Stream.History()
	if at, _ := m.files.Loader.PeekPosition(v.Path(v.DBFilename)); saving || at == nil || at.ID != h.ID || at.Offset != offset {
		m.files.Saver.RequestCheckpoint()
	}
}

// isUnmarked reports whether files that end at a position have a replication history, but no marker.
func isUnmarked(at *shard.Position) bool {
	return at != nil && at.Offset > 0 && at.Marker.Marker.IsZero()
}

// FilesChanged runs after a save, a rewrite or a full sync. It does not block.
func (m *Markers) FilesChanged() {
	if !m.config().ClusterEnabled {
		return
	}
	go func() { // not spawn, because a rewrite can end while the node closes
		m.peeking.Lock()
		defer m.peeking.Unlock()
		m.filesEnd.Store(datadir.PositionOf(m.dir.End()))
	}()
}

// UnmarkedFiles returns core.Local.UnmarkedFiles. An AOF that has its base stores each marker at once.
func (m *Markers) UnmarkedFiles() bool {
	durable, on := m.files.AOF.Fsynced()
	return isUnmarked(m.filesEnd.Load()) && (!on || durable < 0)
}

// RunsAsCache reports whether the node has no save points, and this process has never had an AOF.
func (m *Markers) RunsAsCache() bool { return config.IsCache(m.config()) && !m.hadAOF.Load() }

// Fileless reports whether the node runs as a cache, has not saved, and will not save when a signal stops it.
func (m *Markers) Fileless() bool {
	v := m.config()
	savesAtStop := (v.ShutdownOnSigterm|v.ShutdownOnSigint)&config.ShutdownSave != 0
	return m.RunsAsCache() && m.files.Saver.Info().Saves == 0 && !savesAtStop
}

// CacheFilesEnd returns core.Local.FilesEnd for a node whose last marker is current.
func (m *Markers) CacheFilesEnd(current bus.ShardMarker) bus.Position {
	at := m.filesEnd.Load()
	if at == nil || at.Marker.Shard != current.Shard {
		return bus.Position{}
	}
	return bus.Position{Marker: at.Marker.Marker, Offset: at.Offset}
}

// Unsaved returns core.Local.Unsaved. Read the marker first.
func (m *Markers) Unsaved() bool {
	if durable, on := m.files.AOF.Fsynced(); on {
		return durable < m.syncTo.Load()
	}
	return len(m.config().Save) > 0 && m.files.Saver.CheckpointPending()
}

// Final returns core.Admin.Final.
func (m *Markers) Final() bus.Position {
	marker, offset := m.repl.Stream.LastMarkedWrite()
	return bus.Position{Marker: m.Parse(marker).Marker, Offset: offset}
}

// Register adds the INFO field.
func (m *Markers) Register(s *stat.Section) {
	s.Int("repl_marker_epoch", "epoch of the last primary whose marker this copy has applied; 0 if none", stat.Gauge, func() int64 {
		_, _, marker := m.repl.Stream.Position()
		return int64(m.Parse(marker).Marker.Epoch)
	})
}

type parsedMarker struct {
	text   journal.Marker
	marker bus.ShardMarker
}

// Parse caches its last result, because the agent asks ten times a second.
func (m *Markers) Parse(text journal.Marker) bus.ShardMarker {
	p := m.parsed.Load()
	if p == nil || p.text != text {
		p = &parsedMarker{text: text}
		p.marker, _ = bus.ParseShardMarker(text.Name())
		m.parsed.Store(p)
	}
	return p.marker
}
