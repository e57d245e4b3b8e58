package persist

import (
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
)

// FsyncPolicy is appendfsync.
type FsyncPolicy uint8

const (
	FsyncEverySec FsyncPolicy = iota
	FsyncAlways
	FsyncNo
)

// AOFSettings are the AOF directives. DirName and Filename are read once. A new Dir takes effect when the
// AOF is next enabled, or rewritten while disabled. The other fields take effect immediately.
type AOFSettings struct {
	Dir, DirName, Filename string // dir, appenddirname, appendfilename
	Fsync                  FsyncPolicy
	NoFsyncOnRewrite       bool  // no-appendfsync-on-rewrite
	RewritePercentage      int64 // auto-aof-rewrite-percentage; 0: never by itself
	RewriteMinSize         int64 // auto-aof-rewrite-min-size
	LoadTruncated          bool  // aof-load-truncated
	RDBPreamble            bool  // aof-use-rdb-preamble
	IncrementalSync        bool  // aof-rewrite-incremental-fsync
	Timestamps             bool  // aof-timestamp-enabled
	Positions              bool  // record replication positions
	RecordChecksums        bool  // write checksum annotations; Checksum is for a base in RDB form
	KeyAtStart             bool  // Open begins a new file if the last one does not start with a checksum key, which PeekPosition needs
	DeferRelayed           bool  // a replica may leave its primary's stream unwritten for 100 ms, until AOF.Commit
	KeepHistory            bool  // aof-disable-auto-gc
	Compress, Checksum     bool
	Policy                 store.Policy
	Pace                   Pace // rdb-key-save-delay
	MaxPreImageBytes       int64
}

// AOFOptions are fixed for the life of an AOF.
type AOFOptions struct {
	Store    *store.Store
	Source   *snapshot.Source
	Journal  *journal.Stream
	Observer AOFObserver
	Settings func() AOFSettings
	FS       disk.FS // nil selects disk.OS
	Now      func() time.Time
	PID      int
	Listener Listener // optional

	// Migration, Replication, Libraries, UsedMemory, ValkeyDialect and Ended are optional; see Options.
	Migration     func() []byte
	Replication   func() *rdb.Replication
	Libraries     func() [][]byte
	UsedMemory    func() int64
	ValkeyDialect func() bool
	Ended         func()
	// Saving reports whether an RDB file is being written, for no-appendfsync-on-rewrite. NewManager sets it.
	Saving func() bool
}

// AOFObserver is notified of changes that affect clients. Its methods may be called from any goroutine.
type AOFObserver interface {
	// Synced reports that replies up to a journal total need not wait for the disk. Calls may be out of order.
	Synced(total int64)
	// Wrote reports that the result of AOF.Written or AOF.Overdue may have changed. Event loops call it, so it must be cheap.
	Wrote()
	// WriteFailed reports a new error: AOF.Failed has changed from nil to a failed write or fsync.
	WriteFailed()
	// HealthChanged reports that such an error has ended, or that AOF.BaseFailed may have changed.
	HealthChanged()
	// Complete reports that the files no longer hold the node's data, or that they hold it again.
	Complete(complete bool)
	// Fatal reports an I/O error under appendfsync always. The node must stop.
	Fatal(err error)
	// Latency reports the duration of a step, under the name of its Redis latency event.
	Latency(event string, took time.Duration)
}

// Tap reads the journal. See journal.Cursor for its methods.
type Tap interface {
	Look() (p []byte, whole, ok bool)
	Ready() <-chan struct{}
	Advance(n int)
	Place() (pos, total int64)
	Stranded() bool
	Close()
}

// writeLog is the part of the journal that the AOF uses.
type writeLog interface {
	tap() (t Tap, db int)
	mark() (total int64, db int)
	Quiesce() (release func())
	Total() int64
}

type journalLog struct{ *journal.Stream }

func (j journalLog) tap() (Tap, int)    { return j.Tap(), j.TapDB() }
func (j journalLog) mark() (int64, int) { return j.Mark(), j.TapDB() }
