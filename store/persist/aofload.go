package persist

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// AOFLoad says how an append only file is loaded.
type AOFLoad struct {
	// Apply executes one command of the file; MULTI, EXEC and SELECT come too. argv is valid during the
	// call. An error is what the command answered: it did so when it was written, too.
	Apply func(argv [][]byte) error
	// Ahead, when set, is told the next commands, at most store.WarmAhead, as the slices that Apply will be given.
	Ahead func(next [][][]byte)
	// Reset forgets an unfinished MULTI and selects database 0: a file begins.
	Reset func()
	// Known reports whether there is such a command.
	Known func(name []byte) bool
	// ClusterDatabases, unless 0, refuses a file that needs more databases. Without it a SELECT that fails is only reported, as in
	// Redis, and the following commands run in the wrong database.
	ClusterDatabases int
	// Loaded, when set, is called when a base in RDB form is loaded, before commands that build on it.
	Loaded func() error
	// Base is how a base in RDB form is loaded. KeepExpired is implied: commands that follow may count on keys
	// whose time has come since.
	Base LoadOptions
}

// ErrNoAOF: there is nothing to load.
var ErrNoAOF = errors.New("there is no append only file")

// errNotLast is told besides why a file is no good.
var errNotLast = errors.New("Fatal error: the truncated file is not the last file")

// advice is what to do about a file that is refused.
const advice = "if no other node has the data, run sextant check-aof --fix on the AOF's directory"

// AOFLoadResult is what came out of a load.
type AOFLoadResult struct {
	Files, Commands int64
	Failed          int64 // of the commands; only the first toldFailures are events
	Base            Loaded
	Truncated       bool // the end of the last file was cut
	// Replication is the position of the last loaded write, or nil if the files do not record one.
	Replication *rdb.Replication
}

// Load loads the append only file into an empty store that no client sees, through loader for progress. When
// it fails the store is empty. The error is ErrNoAOF when there is none.
func (a *AOF) Load(ctx context.Context, loader *Loader, o AOFLoad) (got AOFLoadResult, err error) {
	if err := a.Bad(); err != nil {
		return got, err
	}
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	migrated, err := a.dir.Upgrade()
	if err != nil {
		return got, err
	}
	if migrated {
		a.o.Listener(AOFMigrated{Name: a.dir.Prefix, Dir: a.dir.Name})
	}
	if err := a.dir.Manifest().CheckHistory(); err != nil {
		return got, damaged(fmt.Errorf("%s: %w", a.dir.ManifestPath(), err))
	}
	files := a.dir.Manifest().Files()
	if len(files) == 0 {
		return got, ErrNoAOF
	}
	began := a.o.Now()
	sizes := make([]int64, len(files))
	total := int64(0)
	for i, f := range files {
		if sizes[i], err = a.o.FS.Size(a.dir.Path(f.Name)); err != nil {
			return got, openError(f, err)
		}
		total += sizes[i]
	}
	loader.begin(total)
	defer loader.end()
	o.Base.KeepExpired = true
	for i, f := range files {
		// What is behind the last byte there is may be missing: of the last file, or of one that nothing was written behind.
		last := true
		for _, n := range sizes[i+1:] {
			last = last && n == 0
		}
		l := aofFile{a: a, loader: loader, o: &o, f: f, size: sizes[i], last: last, got: &got}
		if err := l.load(ctx); err != nil {
			loader.empty(a.o.Now().UnixMilli())
			return got, err
		}
		if sizes[i] > 0 {
			a.rememberEnd(a.dir.Path(f.Name), got.Replication)
		}
		loader.passed(sizes[i])
		got.Files++
	}
	a.o.Listener(AOFLoaded{Seconds: a.o.Now().Sub(began).Seconds()})
	return got, nil
}

func openError(f aof.File, err error) error {
	reason := err
	var path *fs.PathError
	if errors.As(err, &path) {
		reason = path.Err
	}
	if errors.Is(err, fs.ErrNotExist) {
		return damaged(fmt.Errorf("The append log file %s doesn't exist: %s", f.Name, sentence(reason)))
	}
	return &unreadableError{fmt.Sprintf("Fatal error: can't open the append log file %s for reading: %s", f.Name, sentence(reason)), err}
}

// unreadableError has Redis's text, which omits the path, and wraps the error that has the path.
type unreadableError struct {
	text  string
	cause error
}

func (e *unreadableError) Error() string { return e.text }
func (e *unreadableError) Unwrap() error { return e.cause }

// sentence is an error as the C library words it.
func sentence(err error) string {
	s := err.Error()
	return strings.ToUpper(s[:1]) + s[1:]
}

// aofFile is the load of one file.
type aofFile struct {
	known  []byte // the last command name that AOFLoad.Known accepted
	a      *AOF
	loader *Loader
	o      *AOFLoad
	f      aof.File
	size   int64
	last   bool // it may be cut
	got    *AOFLoadResult
	reader *aof.Reader
	db     int   // of the last SELECT, if ClusterDatabases is set
	multi  int64 // where an open transaction begins; -1: there is none
}

func (l *aofFile) load(ctx context.Context) error {
	began := l.a.o.Now()
	src, _, err := l.a.o.FS.Open(l.a.dir.Path(l.f.Name))
	if err != nil {
		return openError(l.f, err)
	}
	defer src.Close() //nolint:errcheck // only read
	if l.size == 0 {
		if l.f.Type == aof.Base && strings.HasSuffix(l.f.Name, ".rdb") {
			return damaged(fmt.Errorf("Error reading the RDB base file %s, AOF loading aborted: it is empty, at offset 0", l.f.Name))
		}
		return nil
	}
	var magic [rdb.MagicBytes]byte
	n, err := io.ReadFull(src, magic[:])
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return l.unreadable(err)
	}
	in := io.MultiReader(bytes.NewReader(magic[:n]), src)
	offset := int64(0)
	if rdb.Begins(magic[:n]) {
		if in, offset, err = l.preamble(ctx, in); err != nil {
			return err
		}
	}
	l.reader = aof.NewReader(in, offset)
	l.reader.SetSize(l.size)
	if err := l.commands(ctx, l.reader); err != nil {
		return err
	}
	l.a.o.Listener(AOFLoadedFile{What: l.kind(), Name: l.f.Name, Seconds: l.a.o.Now().Sub(began).Seconds()})
	return nil
}

func (l *aofFile) kind() string {
	if l.f.Type == aof.Base {
		return "base"
	}
	return "incr"
}

// preamble loads the RDB that the file begins with, and returns what comes behind.
func (l *aofFile) preamble(ctx context.Context, in io.Reader) (rest io.Reader, offset int64, err error) {
	old := !strings.HasSuffix(l.f.Name, ".rdb")
	what := "base file"
	if old {
		what = "preamble of the AOF file"
		l.a.o.Listener(AOFReading{Text: "Reading RDB preamble from AOF file..."})
	} else {
		l.a.o.Listener(AOFReading{Text: "Reading RDB base file on AOF loading..."})
	}
	got, behind, err := l.loader.Stream(ctx, in, l.size, l.o.Base)
	if err != nil {
		if !old {
			err = classifyRDB(ctx, l.source(), err, l.o.Base)
		}
		return nil, 0, fmt.Errorf("Error reading the RDB %s %s, AOF loading aborted: %w", what, l.f.Name, err)
	}
	l.got.Base, l.got.Replication = got, got.Replication
	if l.o.Loaded != nil {
		if err := l.o.Loaded(); err != nil {
			return nil, 0, err
		}
	}
	if old {
		l.a.o.Listener(AOFReading{Text: "Reading the remaining AOF tail..."})
	}
	return io.MultiReader(bytes.NewReader(bytes.Clone(behind)), in), got.Bytes, nil
}

// commands executes the records of the file.
func (l *aofFile) commands(ctx context.Context, r *aof.Reader) error {
	l.o.Reset()
	l.multi = -1
	next, stop := r.ReadAhead()
	defer stop()
	reserve := l.loader.o.GuardLoad()
	for reported := int64(0); ; {
		b := next()
		at := b.From
		for i, argv := range b.Records {
			if i%store.WarmAhead == 0 && l.o.Ahead != nil {
				l.o.Ahead(b.Records[i:min(i+store.WarmAhead, len(b.Records))])
			}
			if err := reserve(b.Ends[i] - at); err != nil {
				return fmt.Errorf("loading the append only file %s: %w", l.f.Name, err)
			}
			if err := l.command(ctx, argv, at); err != nil {
				return l.refused(ctx, err, at, b, next)
			}
			at = b.Ends[i]
		}
		if b.Err != nil {
			if p := r.Position(); p.ID != "" {
				l.got.Replication = &rdb.Replication{ID: p.ID, Offset: p.Offset, Marker: p.Marker}
			}
			return l.end(b, at)
		}
		if at-reported >= progressBytes {
			reported = at
			l.loader.reached(at)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
}

// toldFailures bounds the events about commands that answer an error.
const toldFailures = 10

// command executes the one at that offset.
func (l *aofFile) command(ctx context.Context, argv [][]byte, at int64) error {
	if len(l.known) == 0 || !bytes.Equal(l.known, argv[0]) {
		if !l.o.Known(argv[0]) {
			return fmt.Errorf("Unknown command '%s' reading the append only file %s (at offset %d)", argv[0], l.f.Name, at)
		}
		l.known = append(l.known[:0], argv[0]...)
	}
	if skip, err := l.checkDatabase(argv, at); skip || err != nil {
		return err
	}
	switch {
	case value.EqualFold(argv[0], "multi"):
		l.multi = at
	case value.EqualFold(argv[0], "exec"):
		l.multi = -1
	}
	if err := l.o.Apply(argv); err != nil {
		if l.got.Failed++; l.got.Failed <= toldFailures {
			l.a.o.Listener(AOFCommandFailed{Command: string(argv[0]), Err: err, File: l.f.Name, Offset: at, Last: l.got.Failed == toldFailures})
		}
	}
	l.got.Commands++
	return l.o.Base.Pace.Wait(ctx)
}

// end finishes the load after the last batch b, whose last whole record ends at offset at.
func (l *aofFile) end(b *aof.Batch, at int64) error {
	if err := l.stopError(b); err != nil {
		return err
	}
	if err := l.checkBase(); err != nil {
		return err
	}
	err := b.Err
	if errors.Is(err, io.EOF) {
		if l.multi < 0 {
			return nil
		}
		err = &aof.FormatError{Offset: l.multi, Reason: "MULTI without EXEC", Err: aof.ErrTruncated}
	}
	if l.multi >= 0 {
		at = l.multi
		if errors.Is(err, aof.ErrTruncated) {
			l.a.o.Listener(AOFRevertedMulti{Name: l.f.Name})
		}
	}
	return l.cut(max(at, l.reader.Verified()), err) // keep the checksum of the last complete write
}

// checkBase fails if the file has commands from before the position of the base, which already includes their effects.
func (l *aofFile) checkBase() error {
	base := l.got.Base.Replication
	if base == nil {
		return nil
	}
	if first, ok := l.reader.FirstOffset(base.ID); ok && first < base.Offset {
		return damaged(fmt.Errorf("the AOF base file has been overwritten with later data: it is at replication offset %d, but %s has "+
			"commands from offset %d, which would run twice. Make a backup of the AOF. Then restore the whole directory, or on a replica "+
			"move it away to get a full sync", base.Offset, l.f.Name, first))
	}
	return nil
}

// zeroTail reports whether err is about the beginning of a record and then zeros to the end: what
// a file system leaves of a write when the length came to the disk and the bytes did not.
func (l *aofFile) zeroTail(err error) bool {
	format, ok := errors.AsType[*aof.FormatError](err)
	if !ok || !l.last || format.TornAt < 0 {
		return false
	}
	src, err := l.source().OpenAt(format.TornAt)
	if err != nil {
		return false
	}
	defer src.Close() //nolint:errcheck // only read
	for buf := make([]byte, 64<<10); ; {
		n, err := src.Read(buf)
		if len(bytes.TrimRight(buf[:n], "\x00")) > 0 {
			return false
		}
		if err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}

// cut ends the file at offset because what follows is not whole, if that may be.
func (l *aofFile) cut(offset int64, why error) error {
	l.o.Reset()
	if l.last && l.a.o.Settings().LoadTruncated {
		if err := l.a.o.FS.Truncate(l.a.dir.Path(l.f.Name), offset); err != nil {
			return fmt.Errorf("Error truncating the AOF file %s: %w", l.f.Name, err)
		}
		l.a.o.Listener(AOFCut{Name: l.f.Name, Offset: offset, Bytes: l.size - offset})
		l.got.Truncated = true
		return nil
	}
	err := fmt.Errorf("%w %s: at offset %d: %s. You can: 1) Run sextant check-aof --fix on the AOF's directory, which keeps a copy. "+
		"2) Alternatively you can set the 'aof-load-truncated' configuration option to yes and restart the server", aof.ErrTruncated, l.f.Name, offset, reasonOf(why))
	if !l.last {
		err = damaged(fmt.Errorf("%w. %w", errNotLast, err))
	}
	return err
}

func reasonOf(err error) string {
	var f *aof.FormatError
	if errors.As(err, &f) && f.Reason != "" {
		return f.Reason
	}
	return "the record is incomplete"
}

// unreadable is the error for bytes that are no records.
func (l *aofFile) unreadable(err error) error {
	var f *aof.FormatError
	if errors.As(err, &f) {
		return damaged(fmt.Errorf("%w %s: %s in the record at offset %d; %s", aof.ErrFormat, l.f.Name, f.Reason, f.Offset, advice))
	}
	return fmt.Errorf("Unrecoverable error reading the append only file %s: %w", l.f.Name, err)
}

// begin starts a load of several streams of total bytes; end ends it.
func (l *Loader) begin(total int64) {
	l.mu.Lock()
	l.outer = true
	l.before = 0
	l.progress = LoadProgress{Loading: true, StartUnix: l.o.Now().Unix(), TotalBytes: total}
	l.last = Loaded{}
	l.mu.Unlock()
}

func (l *Loader) end() {
	l.mu.Lock()
	l.outer, l.before, l.progress = false, 0, LoadProgress{}
	l.mu.Unlock()
}

// passed counts a stream that is done, reached how far the present one is.
func (l *Loader) passed(bytes int64) {
	l.mu.Lock()
	l.before += bytes
	l.progress.LoadedBytes = l.before
	l.mu.Unlock()
}

func (l *Loader) reached(bytes int64) {
	l.mu.Lock()
	l.progress.LoadedBytes = l.before + bytes
	l.mu.Unlock()
}

// AOFInfo is what INFO's section persistence tells; the names are Redis' with aof_ before them.
type AOFInfo struct {
	Enabled, RewriteInProgress, RewriteScheduled bool
	LastRewriteSeconds, CurrentRewriteSeconds    int64 // -1: none
	LastRewriteOK, LastWriteOK                   bool
	LastPeakBytes                                int64 // last_cow_size
	Rewrites, RewriteFailures                    int64
	CurrentSize, BaseSize                        int64
	PendingSync, DelayedSyncs                    int64
	LagBytes                                     int64 // buffer_length
}

// Info may be called by any goroutine, also one that holds stripes.
func (a *AOF) Info() AOFInfo {
	now := a.o.Now()
	a.mu.Lock()
	in := AOFInfo{
		Enabled: a.state != AOFOff, RewriteInProgress: a.job != nil, RewriteScheduled: a.scheduled,
		LastRewriteSeconds: a.stats.took, CurrentRewriteSeconds: -1, LastRewriteOK: !a.stats.failed,
		LastPeakBytes: a.stats.peak, Rewrites: a.stats.rewrites, RewriteFailures: int64(a.failures), BaseSize: a.baseSize,
	}
	if a.job != nil {
		in.CurrentRewriteSeconds = int64(now.Sub(a.job.began) / time.Second)
	}
	a.mu.Unlock()
	in.LastWriteOK = a.Failed() == nil
	in.CurrentSize, in.DelayedSyncs, in.LagBytes = a.size.Load(), a.delayed.Load(), a.Lag()
	if a.syncing.Load() {
		in.PendingSync = 1
	}
	return in
}

// ResetStats zeroes what CONFIG RESETSTAT zeroes.
func (a *AOF) ResetStats() {
	a.delayed.Store(0)
	a.mu.Lock()
	a.stats.rewrites = 0
	a.mu.Unlock()
}
