package persist

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
)

// Settings are what redis.conf and CONFIG SET say. They are asked for anew for each save.
type Settings struct {
	Dir, Filename   string
	Compress        bool // rdbcompression
	Checksum        bool // rdbchecksum
	IncrementalSync bool // rdb-save-incremental-fsync
	SavePoints      []SavePoint
	Policy          store.Policy // decides whether LRU or LFU clocks are saved
	Pace            Pace         // rdb-key-save-delay
	// MaxPreImageBytes bounds the memory a snapshot may take; 0: snapshot's default.
	MaxPreImageBytes int64
}

// Options are fixed for the life of a Saver. Functions may be nil where that is said.
type Options struct {
	Store    *store.Store
	Source   *snapshot.Source
	Settings func() Settings
	FS       disk.FS // nil: disk.OS
	Now      func() time.Time
	PID      int      // names the temporary file
	Listener Listener // nil: nobody listens

	// Quiesce is called right before the stripes are taken for the cut, and what it returns after
	// they were given back: a replica waits here until its data and its place in the stream agree.
	// May be nil.
	Quiesce func() (release func())
	// Replication returns the place in the stream of writes, or nil when there is none. It is
	// called with all stripes held. May be nil.
	Replication func() *rdb.Replication
	// Libraries returns the code of the function libraries; called as Replication. May be nil.
	Libraries func() [][]byte
	// Migration returns the slot migration state, or nil; called with all stripes held. May be nil.
	Migration func() []byte
	// UsedMemory is what INFO calls used_memory. May be nil.
	UsedMemory func() int64
	// ValkeyDialect reports whether the files must stay readable by Valkey instead of Redis. May be nil.
	ValkeyDialect func() bool
	// AcceptNewer, SkipModuleKeys, HideUserData and GuardLoad are passed to the Manager's Loader. May be nil.
	AcceptNewer    func() bool
	SkipModuleKeys func() bool
	HideUserData   func() bool
	GuardLoad      func() (reserve func(bytes int64) error)
	// Ended is called when a save or a Manager's AOF rewrite has ended and its result is visible. It must not block. May be nil.
	Ended func()
	// Replace runs a function that may give the RDB file other content, and returns its error. It may block. May be nil.
	Replace func(replace func() error) error
}

// The refusals of SAVE and BGSAVE, in Redis' words (without the "ERR ").
var (
	ErrInProgress = errors.New("Background save already in progress")
	ErrOtherChild = errors.New("Another child process is active (AOF?): can't BGSAVE right now. " +
		"Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.")
)

// manyCores is from how many cores a background save may keep two busy: see
// snapshot.Options.Lockstep.
const manyCores = 4

// Lockstep reports whether snapshots in the background should keep to one core here.
func Lockstep() bool { return processors < manyCores }

// processors is how many this process may use; GOMAXPROCS is raised above it later.
var processors = runtime.GOMAXPROCS(0)

// errCancelled is the reason of a save that was stopped on purpose.
var errCancelled = errors.New("cancelled")

// ErrClosed is the refusal of a save after Close.
var ErrClosed = errors.New("the server is shutting down")

// Saver writes the RDB file: on demand (Save, Background) and by save points (Cron).
type Saver struct {
	steady steadyClock // immutable
	o      Options

	failed      atomic.Bool // the last background save did not end well
	checkpoints checkpoints

	mu        sync.Mutex
	clean     int64 // guarded by mu, like all below: the store's Changes that are on disk
	lastSave  int64 // Unix seconds
	savedAt   int64 // lastSave on steady
	lastTry   int64 // on steady
	lastTook  int64 // seconds the last background save took; -1: none yet
	saves     int64 // since ResetStats
	lastPeak  int64 // pre-image bytes
	abandoned int64 // see Info.Abandoned
	retryAt   int64 // on steady; no automatic save starts earlier after an abandoned one
	scheduled bool
	job       *job // nil: none
	closed    bool
	savedAsOf time.Time

	cancelAccepted context.CancelCauseFunc // of the last call to accept, or nil
}

// job is one save from before its cut to its end.
type job struct {
	background bool
	checkpoint bool // see checkpoints
	started    time.Time
	cancel     context.CancelCauseFunc
	done       chan struct{} // closed at the end

	// Written before the job's snapshot is published under Saver.mu.
	snap   *snapshot.Snapshot
	cut    time.Time
	covers uint64 // checkpoints.requested at the cut

	stalled bool // owned by the goroutine of run
}

// NewSaver returns a Saver that counts everything now in the store as saved.
func NewSaver(o Options) *Saver {
	if o.FS == nil {
		o.FS = disk.OS{}
	}
	if o.Listener == nil {
		o.Listener = func(Event) {}
	}
	if o.Ended == nil {
		o.Ended = func() {}
	}
	if o.Replace == nil {
		o.Replace = func(replace func() error) error { return replace() }
	}
	now := o.Now()
	return &Saver{o: o, steady: steadyClock{now}, clean: o.Store.Stats().Changes, lastSave: now.Unix(), savedAt: now.Unix(), lastTook: -1}
}

// MarkClean counts everything now in the store as saved: it has just been loaded.
func (p *Saver) MarkClean() {
	changes := p.o.Store.Stats().Changes
	p.mu.Lock()
	p.clean = changes
	p.mu.Unlock()
}

// Changes returns the number of changes to the store so far.
func (p *Saver) Changes() int64 { return p.o.Store.Stats().Changes }

// Failed reports whether the last background save failed; while it does, and there are save
// points, Redis refuses writes (stop-writes-on-bgsave-error). It costs one atomic load.
func (p *Saver) Failed() bool { return p.failed.Load() }

// LastSave is LASTSAVE's answer in Unix seconds.
func (p *Saver) LastSave() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastSave
}

// SavedAsOf returns the time of the cut of the last successful save, or zero if there was none.
func (p *Saver) SavedAsOf() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.savedAsOf
}

// Save is SAVE: it returns when the file is on disk. The calling goroutine is blocked; others
// may go on writing, what they change after the cut is not in the file. A rewrite of the
// append-only file is waited for, any other snapshot refused with ErrInProgress.
// REQUIRES: the caller has no Txn open.
func (p *Saver) Save(ctx context.Context) error {
	for {
		err := p.start(ctx, &job{})
		if !errors.Is(err, ErrOtherChild) {
			return err
		}
		select {
		case <-p.o.Source.Idle():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// accept returns the context for a background save that another goroutine will start. Abandon cancels it.
func (p *Saver) accept() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelAccepted = cancel
	return ctx
}

func (p *Saver) background(ctx context.Context, schedule bool) (scheduled bool, err error) {
	err = p.start(ctx, &job{background: true})
	if schedule && errors.Is(err, ErrOtherChild) && ctx.Err() == nil {
		p.Schedule()
		return true, nil
	}
	return false, err
}

// Schedule asks for a background save at the next Cron that finds nothing in the way (BGSAVE
// inside EXEC).
func (p *Saver) Schedule() {
	p.mu.Lock()
	p.scheduled = true
	p.mu.Unlock()
}

// Unschedule takes Schedule back and reports whether there was something to take.
func (p *Saver) Unschedule() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.scheduled
	p.scheduled = false
	return was
}

// Cron begins a background save if a save point or the schedule asks for one, or the last one failed. The caller
// calls it some times a second. REQUIRES: the caller has no Txn open.
func (p *Saver) Cron() {
	if _, busy := p.o.Source.Busy(); busy {
		return
	}
	st := p.o.Settings()
	now := p.steady.seconds(p.o.Now())
	changes := p.o.Store.Stats().Changes
	p.mu.Lock()
	state := SaveState{Dirty: changes - p.clean, LastSave: p.savedAt, LastTry: p.lastTry, LastFailed: p.failed.Load()}
	scheduled := p.scheduled && p.job == nil
	idle := p.job == nil && (p.abandoned == 0 || now >= p.retryAt || p.scheduled)
	retry := mustRetry(st.SavePoints, state) || p.abandoned > 0 && len(st.SavePoints) > 0
	forced := p.checkpoints.done.Load() < p.checkpoints.forced.Load()
	checkpoint := (forced || p.CheckpointPending() && len(st.SavePoints) > 0) && !p.o.Now().Before(p.checkpoints.retryAt)
	p.mu.Unlock()
	if !idle {
		return
	}
	if point, due := Due(st.SavePoints, state, now); due {
		p.o.Listener(SavePointReached{SavePoint: point})
	} else if wanted := scheduled || retry; !wanted || !mayTry(state, now) {
		if checkpoint && !wanted {
			_ = p.start(context.Background(), &job{background: true, checkpoint: true}) // the next Cron tries again
		}
		return
	}
	if p.start(context.Background(), &job{background: true}) == nil && scheduled {
		p.mu.Lock()
		p.scheduled = false
		p.mu.Unlock()
	}
}

// Cancel stops a running save and waits for its end; the old file stays. It reports whether
// there was one. (FLUSHALL, SHUTDOWN, a full sync from a new primary.) REQUIRES: the caller has
// no Txn open, because the walk may be waiting for its stripe.
func (p *Saver) Cancel() bool {
	p.mu.Lock()
	j := p.job
	p.mu.Unlock()
	if j == nil {
		return false
	}
	j.cancel(errCancelled)
	<-j.done
	return true
}

// Close stops a running save as Cancel does; whoever asks for one afterwards gets ErrClosed and no file is touched any
// more. REQUIRES: as Cancel.
func (p *Saver) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.Cancel()
}

// Abandon stops a running background save as Cancel does, but does not wait for its end; a SAVE
// goes on. It may be called with a Txn open.
func (p *Saver) Abandon() bool {
	p.mu.Lock()
	j := p.job
	if p.cancelAccepted != nil {
		p.cancelAccepted(errCancelled)
	}
	p.mu.Unlock()
	if j == nil || !j.background {
		return false
	}
	j.cancel(errCancelled)
	return true
}

// Supersede runs rename, which gives the RDB file other contents than ours, while no save is about to do the same: one
// that runs is stopped. REQUIRES: as Cancel.
func (p *Saver) Supersede(rename func() error) error {
	return p.o.Replace(func() error { return p.supersede(rename) })
}

func (p *Saver) supersede(rename func() error) error {
	for {
		p.Cancel()
		p.mu.Lock()
		if p.job == nil {
			defer p.mu.Unlock()
			return rename()
		}
		p.mu.Unlock() // another has begun
	}
}

// WhileIdle is Supersede, except that it waits for a running save instead of stopping it. REQUIRES: as Cancel.
func (p *Saver) WhileIdle(rename func() error) error {
	for {
		p.Wait()
		p.mu.Lock()
		if p.job == nil {
			defer p.mu.Unlock()
			return rename()
		}
		p.mu.Unlock() // another has begun
	}
}

// Adopt runs rename, which makes a snapshot that somebody else wrote the RDB file; changes is what the store's Changes
// were at its cut. It does nothing when a save of a later cut has been made or is under way.
func (p *Saver) Adopt(changes int64, rename func() error) error {
	return p.o.Replace(func() error { return p.adopt(changes, rename) })
}

func (p *Saver) adopt(changes int64, rename func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job != nil || changes < p.clean {
		return nil
	}
	if err := rename(); err != nil {
		return err
	}
	now := p.o.Now()
	p.clean, p.lastSave, p.savedAt = changes, now.Unix(), p.steady.seconds(now)
	p.failed.Store(false)
	p.abandoned = 0
	return nil
}

// Wait returns when the save that is running has ended. REQUIRES: as Cancel.
func (p *Saver) Wait() {
	p.mu.Lock()
	j := p.job
	p.mu.Unlock()
	if j != nil {
		<-j.done
	}
}

// start makes the cut and saves, in goroutines of its own when background.
func (p *Saver) start(ctx context.Context, j *job) error {
	ctx, cancel := context.WithCancelCause(ctx)
	background := j.background
	j.started, j.cancel, j.done = p.o.Now(), cancel, make(chan struct{})
	p.mu.Lock()
	p.preemptCheckpoint()
	refused := error(nil)
	switch {
	case p.closed:
		refused = ErrClosed
	case background && ctx.Err() != nil: // a cancelled BGSAVE must not block the save after FLUSHALL
		refused = context.Cause(ctx)
	case p.job != nil, j.checkpoint && p.checkpoints.suspended > 0:
		refused = ErrInProgress
	default:
		p.job = j
	}
	abandoned := p.abandoned
	p.mu.Unlock()
	if refused != nil {
		cancel(nil)
		return refused
	}

	st := p.o.Settings()
	patience := stallTimeout(abandoned, st.SavePoints)
	info := rdb.Info{CreatedUnix: j.started.Unix()}
	if p.o.UsedMemory != nil {
		info.UsedMemory = p.o.UsedMemory()
	}
	var libraries [][]byte
	var changes int64
	release := func() {}
	if p.o.Quiesce != nil {
		release = p.o.Quiesce()
	}
	snap, err := p.o.Source.Begin(snapshot.ForSave, j.started.UnixMilli(),
		snapshot.Options{MaxPreImageBytes: st.MaxPreImageBytes, Lockstep: background && Lockstep(), StallTimeout: patience}, func(*store.Txn) {
			changes, j.cut, j.covers = p.o.Store.Stats().Changes, p.o.Now(), p.checkpoints.requested.Load()
			if p.o.Replication != nil {
				info.Replication = p.o.Replication()
			}
			if p.o.Migration != nil {
				info.Migration = string(p.o.Migration())
			}
			if p.o.Libraries != nil {
				libraries = p.o.Libraries()
			}
		})
	release()
	if err != nil {
		p.mu.Lock()
		p.job = nil
		p.mu.Unlock()
		close(j.done)
		cancel(nil)
		p.o.Ended()
		var busy *snapshot.BusyError
		if !errors.As(err, &busy) {
			return err
		}
		if busy.Purpose == snapshot.ForRewrite {
			return ErrOtherChild
		}
		return ErrInProgress
	}
	p.mu.Lock()
	j.snap = snap
	p.saves++
	if background {
		p.lastTry = p.steady.seconds(j.started)
	}
	p.mu.Unlock()

	save := func() error {
		o := StreamOptions{
			Info: info, Libraries: libraries, Compress: st.Compress, Checksum: st.Checksum, Policy: st.Policy,
			Pace: st.Pace,
		}
		o.useDialect(p.o.ValkeyDialect, snap.Content())
		return p.save(ctx, st, snap, background, o)
	}
	if background {
		p.o.Listener(BackgroundStarted{PID: p.o.PID})
		p.run(ctx, j, changes, save) // finish tells its error
		return nil
	}
	return <-p.run(ctx, j, changes, save)
}

// finish records how a save ended.
func (p *Saver) finish(ctx context.Context, j *job, changes int64, err error) {
	now := p.o.Now()
	progress := j.snap.Progress()
	cancelled := err != nil && ctx.Err() != nil
	if j.background {
		p.o.Listener(PreImages{PeakBytes: progress.PreImageBytesPeak, Count: progress.PreImages})
		switch {
		case err == nil:
			p.o.Listener(BackgroundDone{})
		case cancelled:
			p.o.Listener(BackgroundCancelled{Reason: context.Cause(ctx)})
		default:
			p.o.Listener(BackgroundFailed{})
		}
	}
	p.mu.Lock()
	if err == nil {
		p.clean, p.savedAsOf = changes, j.cut
		p.lastSave, p.savedAt = now.Unix(), p.steady.seconds(now)
		p.failed.Store(false)
		p.checkpoints.done.Store(j.covers)
		p.abandoned = 0
	} else if j.stalled {
		p.retryAt = p.steady.seconds(now) + stallRetrySeconds(p.abandoned)
	} else if j.checkpoint && !cancelled {
		p.checkpoints.retryAt = now.Add(retryDelaySeconds * time.Second)
	} else if j.background && !cancelled {
		p.failed.Store(true)
		p.abandoned = 0
	}
	if j.background {
		p.lastTook = p.steady.seconds(now) - p.steady.seconds(j.started)
		p.lastPeak = progress.PreImageBytesPeak
	}
	p.job = nil
	p.mu.Unlock()
	j.cancel(nil)
	close(j.done)
	p.o.Ended()
}

// save writes the temporary file and gives it its name. Each failure is told where it happens.
// Invariant: until the rename has succeeded the old file is untouched.
func (p *Saver) save(ctx context.Context, st Settings, snap *snapshot.Snapshot, low bool, o StreamOptions) error {
	return snap.Read(ctx, low, func(in *snapshot.Stream) error { return p.write(ctx, st, snap, in, o) })
}

func (p *Saver) write(ctx context.Context, st Settings, snap *snapshot.Snapshot, in *snapshot.Stream, o StreamOptions) error {
	fs, listener := p.o.FS, p.o.Listener
	name := fmt.Sprintf("temp-%d.rdb", p.o.PID)
	temp, final := filepath.Join(st.Dir, name), filepath.Join(st.Dir, st.Filename)
	file, err := fs.Create(temp)
	if err != nil {
		listener(OpenFailed{Temp: name, Dir: st.Dir, Err: err})
		return err
	}
	step := "rdbSaveRio"
	bytes, err := WriteStream(ctx, disk.Paced(file, st.IncrementalSync), snap, in, o)
	if err == nil {
		step, err = "fsync", file.Sync()
	}
	if closeErr := file.Close(); err == nil && closeErr != nil {
		step, err = "fclose", closeErr
	}
	if err == nil {
		err = context.Cause(ctx) // the fsync can take long
	}
	if err != nil {
		_ = fs.Remove(temp)
		var broken *SnapshotError
		switch {
		case ctx.Err() != nil: // told by finish
		case errors.Is(err, snapshot.ErrStalled): // told by noteAbandoned
		case errors.As(err, &broken):
			listener(SnapshotFailed{Reason: broken.Reason})
		default:
			listener(WriteFailed{Step: step, Err: err})
		}
		return err
	}
	if err = p.o.Replace(func() error { return fs.Rename(temp, final) }); err != nil {
		_ = fs.Remove(temp)
		listener(RenameFailed{Temp: name, Final: st.Filename, Dir: st.Dir, Err: err})
		return err
	}
	if err = fs.SyncDir(filepath.Dir(final)); err != nil {
		listener(DirSyncFailed{Err: err})
		return err
	}
	listener(Saved{Path: final, Bytes: bytes, Keys: snap.Progress().KeysDone})
	return nil
}

// SnapshotError says that a stream could not be completed because its snapshot ended early.
type SnapshotError struct{ Reason error }

func (e *SnapshotError) Error() string { return "snapshot: " + e.Reason.Error() }
func (e *SnapshotError) Unwrap() error { return e.Reason }

// StreamOptions say how a snapshot is written as RDB.
type StreamOptions struct {
	Info               rdb.Info
	Libraries          [][]byte
	Compress, Checksum bool
	Policy             store.Policy
	Pace               Pace
	SkipData           bool // write no keys
	Valkey             bool // for a Valkey from 9.0 on
}

// WriteStream writes everything in as one RDB file to dst and returns its length. A full sync
// uses it too. The error is a *SnapshotError, the context's, or dst's own.
func WriteStream(ctx context.Context, dst io.Writer, snap *snapshot.Snapshot, in *snapshot.Stream, o StreamOptions) (n int64, err error) {
	passed := in.Write(ctx, dst, func(out io.Writer) { n, err = writeRDB(ctx, out, snap, in, o) })
	if err == nil {
		err = passed
	}
	return n, err
}

func writeRDB(ctx context.Context, out io.Writer, snap *snapshot.Snapshot, in *snapshot.Stream, o StreamOptions) (int64, error) {
	o.Info.Version = versionFor(snap.Content())
	// Valkey's format cannot hold the data of Redis 8.12. Valkey refuses that version before it discards its own keys.
	valkey := o.Valkey && o.Info.Version < rdb.VersionRedis812
	w := rdb.NewWriter(out, rdb.WriterOptions{Compress: o.Compress, NoChecksum: !o.Checksum, Valkey: valkey})
	w.Begin(o.Info)
	for _, code := range o.Libraries {
		w.Function(code)
	}
	usage := rdb.UsageNone
	switch {
	case o.Policy.LFU():
		usage = rdb.UsageFreq
	case o.Policy == store.AllKeysLRU || o.Policy == store.VolatileLRU || o.Policy == store.AllKeysAdaptive:
		usage = rdb.UsageIdle
	}
	var v rdb.Value // here, because the encoder makes it escape: an allocation for each key kept the collector running
	err := eachEntry(ctx, in, &o, w.Err, func(img *store.Image) {
		w.Select(img.DB, uint64(snap.Keys(img.DB)), uint64(snap.Expires(img.DB)))
		a := rdb.Attributes{Usage: usage, Idle: uint64(max(img.IdleSeconds, 0)), Freq: img.Freq, Blessed: img.Blessed}
		if img.ExpireAt != store.NoExpire {
			a.ExpireAt = max(img.ExpireAt, 1) // 0 means never there
		}
		v = rdb.Value(img.Value())
		w.Entry(a, img.Key, &v)
	})
	if err == nil {
		err = w.End()
	}
	return w.Bytes(), err
}

const (
	restBytes  = 4 << 10  // written between two looks at the clock
	entryCost  = 512      // what an entry counts besides its value
	asideBytes = 16 << 10 // a larger entry is written aside: it takes longer than others should wait
)

// eachEntry has write write every entry of in, until failed returns an error. The error is a *SnapshotError, the context's, or
// that one.
func eachEntry(ctx context.Context, in *snapshot.Stream, o *StreamOptions, failed func() error, write func(*store.Image)) error {
	pace := o.Pace.unless(in.Throttling) // an artificial delay must not keep writers waiting
	for written := 0; ; {
		batch, err := in.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return &SnapshotError{err}
		}
		if o.SkipData {
			continue // the batches are taken so that the walk comes to its end
		}
		for img := range batch.All() {
			v := img.Value()
			size := int(v.UncompressedBytes())
			if size > asideBytes {
				in.Aside(func() { write(img) })
			} else {
				write(img)
			}
			if pace.due() {
				var err error
				in.Aside(func() { err = pace.wait(ctx) })
				if err != nil {
					return err
				}
			}
			if written += entryCost + size; written >= restBytes {
				written = 0
				in.Rest()
			}
		}
		if err := failed(); err != nil {
			return err
		}
	}
}
