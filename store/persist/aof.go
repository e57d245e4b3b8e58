package persist

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
)

// AOFState is whether there is an append only file.
type AOFState uint8

const (
	AOFOff AOFState = iota
	// AOFWaiting: commands are collected, but the base they build on is not complete yet.
	AOFWaiting
	AOFOn
)

const (
	// gatherTime is how long the session's goroutine lets writes come together, at least between two writes to
	// the file: each time it wakes costs the event loop's thread. What loops append they write themselves
	// (WriteNow). commitTime is the same under always, where a loop's end of round says when to write.
	gatherTime = 10 * time.Millisecond
	commitTime = time.Millisecond
	// deferTime replaces both for a replica's stream while nothing waits for it; see AOF.deferrable.
	deferTime = 100 * time.Millisecond
	// batchBytes is how much is written before it is synced under appendfsync always.
	batchBytes = 4 << 20
	// syncEvery is everysec, delayedAfter what makes a sync one of aof_delayed_fsync, retryAfter when a
	// failed write is tried again.
	syncEvery    = time.Second
	delayedAfter = 2 * time.Second
	retryAfter   = time.Second
	// maxExtraPatience bounds what alwaysPatience adds to delayedAfter.
	maxExtraPatience = 10 * time.Second
	// quickSync is what a sync under always takes at most for event loops to make the next one themselves: less than
	// waking another goroutine, and being woken by it, is worth.
	quickSync = time.Millisecond
	// slowWrite is what a write takes from which on Slow is told: latency events have no shorter ones.
	slowWrite = time.Millisecond
	// logInterval is how often a write that goes on failing is logged.
	logInterval = 30 * time.Second
	// MaxAOFLag is how many bytes clients may be ahead of the file: at it they are held up, as a
	// write that blocks holds up a server that writes itself.
	MaxAOFLag = 64 << 20
	// maxBufferedBytes is how many bytes are kept for a disk that fails (a replica's primary does not stop writing, when
	// replica-ignore-disk-write-errors lets it): beyond them a new base is to be written once the disk works.
	maxBufferedBytes = 1 << 30
)

// ErrAOFInProgress refuses BGREWRITEAOF, in Redis' words (without the "ERR ").
var ErrAOFInProgress = errors.New("Background append only file rewriting already in progress")

var (
	errAOFOff      = errors.New("the AOF was disabled")
	errNewHistory  = errors.New("the data was replaced")
	errBufferLimit = errors.New("AOF writes suspended until the disk recovers: the AOF buffer limit was reached")
)

// AOF is the append only file of a node. See the package documentation.
type AOF struct {
	o        AOFOptions
	journal  writeLog
	observer AOFObserver
	born     time.Time     // immutable; see age
	now      chan struct{} // capacity 1: a round has ended, clients wait
	urgent   chan struct{} // capacity 1: see Expedite
	syncDue  chan struct{} // capacity 1: see SyncSoon

	writer  atomic.Pointer[session]
	on      atomic.Bool  // state is not AOFOff
	durable atomic.Int64 // position up to which the stream is on disk; -1: no position
	written atomic.Int64 // the stream's count of bytes that are in a file
	size    atomic.Int64 // of base and incremental files
	delayed atomic.Int64
	syncing atomic.Bool // a sync runs beside the writer
	failed  atomic.Pointer[error]
	sleep   atomic.Int64 // DEBUG AOF-FLUSH-SLEEP, ns

	syncWanted atomic.Int64 // the journal total of the last SyncSoon; written under mu
	space      spaceLimit

	tap atomic.Pointer[Tap] // of the last session; written under mu

	loadedEnd atomic.Pointer[fileEnd] // of the last file with data that Load has read; nil if its position is unknown

	// dirMu guards dir and its files' names; held while files are renamed, so never with a.mu wanted
	// under it. Order: dirMu → stripes → mu.
	dirMu sync.Mutex
	dir   *aof.Dir
	bad   atomic.Pointer[error] // why the manifest is no good; then dir is nil and the AOF stays off

	mu sync.Mutex
	// Guarded by mu.
	state     AOFState
	sess      *session // nil: nobody writes
	job       *rewrite // nil: no rewrite runs
	replaced  bool     // the AOF was on, and its files are obsolete until the next base is complete
	scheduled bool
	retryAt   time.Time     // of a scheduled rewrite
	restUntil time.Time     // of one that begins by itself; see rested
	ended     chan struct{} // closed when the session that was stopped last has ended
	failures  int           // rewrites that failed in a row
	limit     rewriteLimit
	stats     rewriteStats
	baseSize  int64 // what the growth is measured from
	closed    bool  // no rewrite begins any more
}

// rewriteStats are INFO's.
type rewriteStats struct {
	rewrites int64
	failed   bool  // the last one
	took     int64 // seconds; -1: none yet
	peak     int64
}

// NewAOF returns an AOF that is off. It reads the manifest; Bad tells whether that went well.
func NewAOF(o AOFOptions) *AOF {
	if o.FS == nil {
		o.FS = disk.OS{}
	}
	if o.Listener == nil {
		o.Listener = func(Event) {}
	}
	a := &AOF{o: o, born: o.Now(), stats: rewriteStats{took: -1}, ended: make(chan struct{})}
	a.now, a.urgent, a.syncDue = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)
	a.space.reached = make(chan struct{}, 1)
	a.LimitSize(NoSpaceLimit)
	a.journal, a.observer = journalLog{o.Journal}, o.Observer
	var err error
	if a.dir, err = a.openDir(); err != nil {
		a.bad.Store(new(markCorrupt(err)))
	}
	close(a.ended)
	a.durable.Store(-1)
	return a
}

// openDir reads the manifest where the settings say that it is.
func (a *AOF) openDir() (*aof.Dir, error) {
	st := a.o.Settings()
	return aof.OpenDir(a.o.FS, st.Dir, st.DirName, st.Filename)
}

// Bad returns the error from reading the manifest. The node must not serve data if there is one.
func (a *AOF) Bad() error {
	if err := a.bad.Load(); err != nil {
		return *err
	}
	return nil
}

// Present reports whether there is data to load: files of a manifest, or one of the time before
// directories.
func (a *AOF) Present() bool {
	if a.Bad() != nil {
		return true // something is there
	}
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	return !a.dir.Manifest().Empty() || a.dir.OldFile()
}

// Fsynced is the stream position up to which everything is on disk. on reports whether the
// append only file is on; while its first base is being written the position is -1.
func (a *AOF) Fsynced() (pos int64, on bool) {
	if !a.on.Load() {
		return 0, false
	}
	// After a full sync, durable is an offset in the old history until the session notices, which a slow disk can delay.
	if tap := a.tap.Load(); tap != nil && (*tap).Stranded() {
		return -1, true
	}
	return a.durable.Load(), true
}

// Failed is why writing fails, or nil. It costs one atomic load.
func (a *AOF) Failed() error {
	if p := a.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// clearError discards the error of a session that the AOF has given up.
func (a *AOF) clearError() {
	if a.swapFailed(nil) {
		a.observer.HealthChanged()
	}
}

// swapFailed stores err, and reports whether the AOF has failed or recovered with that.
func (a *AOF) swapFailed(err error) bool {
	if err == nil {
		return a.failed.Swap(nil) != nil
	}
	return a.failed.Swap(&err) == nil
}

// Commit tells the writer that clients wait for what is in the stream by now. Any goroutine; it
// does not wait.
func (a *AOF) Commit() {
	select {
	case a.now <- struct{}{}:
	default:
	}
}

// Expedite is Commit for a caller that is blocked until the write. The writer does not wait for further bytes.
func (a *AOF) Expedite() {
	if a.Lag() == 0 && a.o.Settings().Fsync != FsyncAlways {
		return
	}
	select {
	case a.urgent <- struct{}{}:
	default:
	}
}

// relays reports whether bytes can reach the journal without an event loop that writes them.
func (a *AOF) relays() bool { return a.o.Journal.RelayedFrom() != math.MaxInt64 }

// deferrable reports whether all unwritten bytes come from this node's primary, and no reply of this node depends on them.
func (a *AOF) deferrable() bool {
	j := a.o.Journal
	if a.written.Load() < j.RelayedFrom() || !a.o.Settings().DeferRelayed {
		return false
	}
	durable, _ := a.Fsynced() // -1 after a full sync, which the session must notice at once
	return durable >= j.NeededOffset()
}

// SetFlushSleep makes every write to the file wait before, for tests.
func (a *AOF) SetFlushSleep(d time.Duration) { a.sleep.Store(int64(d)) }

// Lag is how many bytes are in the stream and not in a file yet. Between two sessions there are none: the next base will have them.
func (a *AOF) Lag() int64 {
	if !a.on.Load() || a.writer.Load() == nil {
		return 0
	}
	return max(0, a.journal.Total()-a.written.Load())
}

// Written returns the journal total up to which nothing is left to write. It is math.MaxInt64 while no file is open,
// because the next base will hold those bytes.
func (a *AOF) Written() int64 {
	if !a.on.Load() || a.writer.Load() == nil {
		return math.MaxInt64
	}
	return a.written.Load()
}

// WriteDelay returns for how long bytes have been waiting to be written to the file, or 0 if none are.
func (a *AOF) WriteDelay() time.Duration {
	if s := a.writer.Load(); s != nil {
		if since := s.pendingSince.Load(); since != 0 {
			return time.Duration(a.age() - since)
		}
	}
	return 0
}

// Overdue reports whether clients must be throttled. Under everysec, a write has been postponed for more than two seconds, and
// the fsync of a rotation does not count. Under always, replies have waited for one write or fsync for longer than alwaysPatience.
func (a *AOF) Overdue() bool {
	s := a.writer.Load()
	if s == nil {
		return false
	}
	late := func(since int64, patience time.Duration) bool { return since != 0 && a.age()-since > int64(patience) }
	writing, syncing := s.pendingSince.Load(), s.syncingSince.Load()
	if !late(writing, delayedAfter) && !late(syncing, delayedAfter) {
		return false
	}
	policy := a.o.Settings().Fsync
	if policy == FsyncAlways {
		patience := alwaysPatience(time.Duration(s.lastSyncTook.Load()))
		return (late(writing, patience) || late(syncing, patience)) && s.synced.Load().total < a.journal.Total()
	}
	return policy == FsyncEverySec && late(writing, delayedAfter) && a.Lag() > 0
}

// alwaysPatience grows with the duration of the last fsync, so that a disk that is slow but moving does not count as hung.
func alwaysPatience(lastSync time.Duration) time.Duration {
	return delayedAfter + min(2*lastSync, maxExtraPatience)
}

// age is a clock that never goes back and is above 0, in nanoseconds.
func (a *AOF) age() int64 { return int64(a.o.Now().Sub(a.born)) + 1 }

// Open begins to write, once the data has been loaded and before anybody may change it. Without a
// base one is made of what there is.
func (a *AOF) Open(ctx context.Context) error {
	st := a.o.Settings()
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	if err := a.dir.Make(); err != nil {
		return err
	}
	if a.dir.Manifest().Empty() {
		if err := a.firstBase(ctx, st); err != nil {
			return err
		}
	}
	log, created, err := a.dir.OpenLast()
	if err != nil {
		return err
	}
	if created {
		a.o.Listener(AOFIncrCreated{Name: log.File.Name, When: "on server start"})
	} else {
		a.o.Listener(AOFIncrOpened{Name: log.File.Name})
	}
	log, key := a.keyedLog(log, st)
	if !st.KeepHistory {
		a.dropHistory()
	}
	_, all := a.dir.Sizes()
	a.size.Store(all)
	release := a.journal.Quiesce()
	var t store.Txn
	t.BeginAll(a.o.Store, a.o.Now().UnixMilli())
	tap, db := a.journal.tap()
	a.mu.Lock()
	a.state, a.baseSize = AOFOn, all
	a.begin(tap, db, log, key)
	a.on.Store(true)
	a.mu.Unlock()
	t.End()
	release()
	return nil
}

// OpenLater replaces an Open that has failed for lack of space. The AOF waits for a new base, which Cron
// tries to write until it succeeds.
func (a *AOF) OpenLater() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state, a.scheduled = AOFWaiting, true
	a.on.Store(true)
}

// dropHistory deletes what the manifest no longer needs. REQUIRES: dirMu.
func (a *AOF) dropHistory() {
	dropped, err := a.dir.DropHistory()
	for _, name := range dropped {
		a.o.Listener(AOFHistoryRemoved{Name: name})
	}
	if err != nil {
		a.o.Listener(AOFProblem{Err: err})
	}
}

// CollectHistory deletes old files that were kept (aof-disable-auto-gc no).
func (a *AOF) CollectHistory() {
	a.dirMu.Lock()
	a.dropHistory()
	a.dirMu.Unlock()
}

// Enable switches the append only file on: a rewrite makes its first base, beside which the commands
// are collected that come meanwhile. It does not wait and takes no stripe. Without a directory it stays off.
func (a *AOF) Enable() error {
	dir, err := a.openDir() // a.dir may be another one, and dirMu held for long
	if err == nil {
		err = dir.Make()
	}
	if err != nil {
		return err
	}
	a.mu.Lock()
	if a.state != AOFOff {
		a.mu.Unlock()
		return nil
	}
	a.state = AOFWaiting
	a.on.Store(true)
	a.durable.Store(-1)
	if j := a.job; j != nil && !j.committing {
		j.cancel(errAOFOff) // it has no commands behind it
	}
	a.scheduled = true
	a.mu.Unlock()
	a.clearError()
	a.o.Listener(AOFEnabled{})
	a.tryScheduled()
	return nil
}

// Disable switches it off; what is in the stream by now is still written and synced. It does not wait for
// that. The files stay.
func (a *AOF) Disable() {
	a.mu.Lock()
	if a.state == AOFOff {
		a.mu.Unlock()
		return
	}
	if a.scheduled {
		a.o.Listener(AOFScheduleDropped{})
	}
	a.state, a.scheduled, a.replaced = AOFOff, false, false
	a.on.Store(false)
	if j := a.job; j != nil && !j.committing {
		a.o.Listener(AOFRewriteKilled{})
		j.cancel(errAOFOff)
	}
	s := a.sess
	a.sess = nil
	if s != nil {
		a.ended = s.done
	}
	a.mu.Unlock()
	if s != nil {
		s.end()
	}
	a.clearError()
	a.observer.Synced(a.journal.Total()) // WAITAOF must hear that there is nothing to wait for
}

// Flush writes what is in the stream by now, and with sync makes it durable.
func (a *AOF) Flush(sync bool) error {
	a.mu.Lock()
	s := a.sess
	a.mu.Unlock()
	if s == nil {
		return nil
	}
	return s.requestFlush(sync)
}

// Close cancels any rewrite and makes all writes durable. The AOF cannot be used afterwards.
func (a *AOF) Close() error {
	a.mu.Lock()
	j, s, state := a.job, a.sess, a.state
	a.scheduled, a.closed = false, true
	if j != nil && !j.committing {
		j.cancel(errAOFOff)
	}
	a.mu.Unlock()
	if j != nil {
		<-j.done
	}
	if s == nil || state == AOFOff {
		return nil
	}
	err := s.requestFlush(true)
	s.end()
	<-s.done
	return err
}

// Complete reports whether the AOF is on, and has its base.
func (a *AOF) Complete() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state == AOFOn
}

// Waiting reports whether the first base is not complete yet.
func (a *AOF) Waiting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state == AOFWaiting
}
