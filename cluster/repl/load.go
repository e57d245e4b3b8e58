package repl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

// Target is where a full sync goes.
type Target interface {
	// Begin makes a data set to load into.
	Begin(how LoadHow) (Dataset, error)
	// Reading is how an RDB is read for it: how many databases there are, and which collections stay compact.
	Reading() rdb.ReaderOptions
	// Empty reports whether clients see no key at all.
	Empty() bool
	// CanShadow reports whether Begin works other than LoadInPlace, for data of about that many bytes (0: unknown).
	CanShadow(bytes int64) bool
}

// LoadHow says where a data set is loaded, and what clients have of it meanwhile.
type LoadHow uint8

const (
	// LoadInPlace: what was there is gone at once, and clients are refused.
	LoadInPlace LoadHow = iota
	// LoadAside: beside the data clients see, which they go on reading.
	LoadAside
	// LoadClosed: beside it, to have it back if the load fails; clients are refused, because that data is not an
	// older state of what is being loaded.
	LoadClosed
)

// Dataset is a data set being loaded by one goroutine. One successful Install or
// one Discard ends it.
type Dataset interface {
	// Put takes a record of kind KindKey, KindSize or KindFunction, or the field rdb.AuxMigration.
	Put(rec *rdb.Record) error
	// Install makes it what clients see and calls at in the same critical section, with every
	// stripe held. After an error nothing has changed and Discard must be called.
	Install(at func()) error
	// Discard forgets it. What clients see stays, or, loaded in place, is empty.
	Discard()
}

// fullSync receives a whole copy, makes it our data, and returns what was read behind it.
func (l *link) fullSync(in *bufio.Reader, id string, offset int64) (rest []byte, err error) {
	e := l.e
	if began := e.deps.Now(); e.data.get().diverged != nil {
		defer func() { l.repair.attempted(began, e.deps.Now()) }()
	}
	line, err := replyLine(in)
	if err != nil {
		return nil, fmt.Errorf("I/O error reading bulk count from MASTER: %w", err)
	}
	if strings.HasPrefix(line, "-") {
		return nil, fmt.Errorf("MASTER aborted replication with an error: %s", line[1:])
	}
	if !strings.HasPrefix(line, "$") {
		return nil, fmt.Errorf("Bad protocol from MASTER, the first byte is not '$' (we received '%.40q'), are you sure the host and port are right?", line)
	}
	mark, marked := strings.CutPrefix(line, "$EOF:")
	size := int64(0)
	if marked {
		if len(mark) != len(journal.NoID) {
			return nil, fmt.Errorf("Bad protocol from MASTER: end mark of %d characters", len(mark))
		}
	} else if size, err = strconv.ParseInt(line[1:], 10, 64); err != nil || size < 0 {
		return nil, fmt.Errorf("Bad protocol from MASTER: '%.40q' is not a length", line)
	}
	l.size.Store(size)
	l.read.Store(0)
	l.update((*progress.Link).Transfer)

	t := e.deps.Target
	mode := e.opts.Load().DisklessLoad
	inPlace := mode == LoadFlush || mode == LoadOnEmpty && t.Empty()
	viaFile := !inPlace && (mode != LoadShadow || !t.CanShadow(size))
	how := "to parser"
	if viaFile {
		how = "to disk"
	}
	if marked {
		e.emit(EvLoad, "MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF %s", how)
	} else {
		e.emit(EvLoad, "MASTER <-> REPLICA sync: receiving %d bytes from master %s", size, how)
	}
	src := &bulk{in: in, l: l, marked: marked, mark: mark, left: size}
	if viaFile {
		if err = l.loadFile(src, id, offset); err != nil {
			l.e.storage.SyncFailed(err)
		}
	} else {
		l.preserveFiles(id, offset)
		how := LoadAside
		if h, _ := e.Stream.History(); inPlace {
			how = LoadInPlace
		} else if h.ID != id {
			how = LoadClosed
		}
		snapshot := incoming{src: src, finish: src.finish, at: rdb.Replication{ID: id, Offset: offset}}
		if files := e.deps.Files; files != nil && files.WantsBase() && e.commits.Fsync() {
			base := e.startBaseTee(snapshot.at)
			defer base.close()
			snapshot.src, snapshot.base = io.TeeReader(src, base), base
		}
		err = l.load(snapshot, how)
	}
	if err != nil {
		return nil, err
	}
	e.emit(EvLinkUp, "MASTER <-> REPLICA sync: Finished with success")
	return append(src.over, buffered(in)...), nil
}

// bulk is the RDB on the wire: size bytes, or up to the mark that follows it.
type bulk struct {
	in     *bufio.Reader
	l      *link
	marked bool
	mark   string
	left   int64  // not marked: bytes still to come
	over   []byte // marked: read by the parser beyond the mark
}

func (b *bulk) Read(p []byte) (int, error) {
	if !b.marked {
		if b.left == 0 {
			return 0, io.EOF
		}
		p = p[:min(int64(len(p)), b.left)]
	}
	n, err := b.in.Read(p)
	b.left -= int64(n)
	b.l.read.Add(int64(n))
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// finish checks what must follow the RDB; rest is what the parser read beyond its end.
func (b *bulk) finish(rest []byte) error {
	if !b.marked {
		if len(rest) > 0 || b.left > 0 {
			return fmt.Errorf("the RDB from MASTER is %d bytes shorter than announced", int64(len(rest))+b.left)
		}
		return nil
	}
	all := append([]byte(nil), rest...)
	if missing := len(b.mark) - len(all); missing > 0 {
		at := len(all)
		all = append(all, make([]byte, missing)...)
		if _, err := io.ReadFull(b.in, all[at:]); err != nil {
			return fmt.Errorf("I/O error trying to sync with MASTER: %w", err)
		}
	}
	if string(all[:len(b.mark)]) != b.mark {
		return errors.New("Replication stream EOF marker is broken")
	}
	b.over = all[len(b.mark):]
	return nil
}

// incoming is the snapshot of a full sync.
type incoming struct {
	src      io.Reader
	finish   func(rest []byte) error // checks what follows the RDB
	at       rdb.Replication         // the ID and offset that the primary announced
	received bool                    // src is a complete, verified file
	base     pendingBase             // a copy of src, if it is to become the AOF's base
	rejected func()                  // called if the content cannot be loaded, before any reload; may be nil
}

// load parses a snapshot into a data set and installs it.
func (l *link) load(in incoming, how LoadHow) error {
	e, ctx := l.e, l.ctx
	if err := ctx.Err(); err != nil {
		return err
	}
	inPlace := how == LoadInPlace
	if e.strict() && inPlace {
		if err := l.resign(); err != nil {
			return fmt.Errorf("full sync postponed, keeping the current data: %w", err)
		}
		if err := ctx.Err(); err != nil { // Discard waits for the disk
			return err
		}
	}
	// Elections wait for a loading copy but not for a blank one, so this precedes DiscardPosition.
	l.update(func(s *progress.Link) { s.BeginLoad(how == LoadAside) })
	defer l.update((*progress.Link).EndLoad)
	if inPlace {
		if in.received {
			ctx = e.lifetime // this may be the shard's last copy, so a role change waits for it
		}
		e.downstream.dropAll("this node is loading a full sync from its own primary") // their snapshot would keep the old data in memory
		e.emit(EvLoad, "MASTER <-> REPLICA sync: Flushing old data")
		e.discardPosition()
		if !e.deps.Target.Empty() {
			e.data.flush()
		}
		l.update((*progress.Link).DropCopy)
	}
	ds, err := e.deps.Target.Begin(how)
	if err != nil {
		return fmt.Errorf("preparing for the data of MASTER: %w", err)
	}
	e.emit(EvLoad, "MASTER <-> REPLICA sync: Loading DB in memory")
	abandon := func(err error) error {
		if in.received && !errors.Is(err, context.Canceled) {
			e.data.rejectFile()
			if in.rejected != nil {
				in.rejected()
			}
		}
		if inPlace {
			e.abandonInPlace(ds)
		} else {
			ds.Discard()
		}
		return fmt.Errorf("Failed trying to load the MASTER synchronization DB: %w", err)
	}
	var got rdbSummary
	err = fill(ds, func(put func(*rdb.Record) error) (err error) {
		got, err = l.parse(ctx, in.src, in.finish, put)
		return err
	})
	var base string
	if err == nil && in.base != nil {
		base = in.base.await(ctx, got)
	}
	if ctx.Err() != nil {
		return abandon(ctx.Err())
	}
	if err != nil {
		e.warn(EvLoad, "Internal error in RDB: %v", err)
		return abandon(err)
	}
	e.emit(EvLoad, "Done loading RDB, keys loaded: %d, keys expired: 0.", got.keys)
	if !inPlace {
		// The AOF will have no base until its rewrite ends, so this node must not stay electable.
		if base == "" && e.durable() {
			if err := l.resign(); err != nil {
				return abandon(err)
			}
			if err := ctx.Err(); err != nil { // Discard waits for the disk
				return abandon(err)
			}
		}
		e.emit(EvLoad, "MASTER <-> REPLICA sync: Swapping active DB with loaded DB")
	}
	installed := false
	install := func(cut func()) error {
		release := e.Stream.Quiesce()
		err := ds.Install(func() {
			e.Stream.ResetMarked(journal.History{ID: in.at.ID, ID2: journal.NoID, Second: -1}, in.at.Offset, e.parseMarker(got.at.Marker), true)
			e.mu.Lock()
			e.data.install()
			e.Stream.Relay(got.at.StreamDB)
			e.mu.Unlock()
			cut()
		})
		release()
		if err != nil {
			return err
		}
		installed = true
		return l.replaced(got.at.StreamDB)
	}
	if base != "" {
		err = e.deps.Files.AdoptBase(base, install)
	} else {
		err = install(func() {})
	}
	if !installed {
		return abandon(err)
	}
	return err
}

// replaced prepares for the stream that follows a full sync, in which db is selected.
func (l *link) replaced(db int) error {
	e := l.e
	e.downstream.dropAll("this node completed a full sync from its own primary")
	l.resetApplier(db)
	_, aofEnabled := e.storage.Fsynced()
	e.data.awaitBase(aofEnabled || e.durable())
	if e.strict() {
		if err := e.deps.Strict.Replaced(); err != nil {
			e.abandonHistory() // or the next connection would go on from here
			return err
		}
	}
	return nil
}

// expansion is how many times larger than its RDB a data set is taken to be when the file does
// not say.
const expansion = 4

// loadFile receives src into a file and proves it whole. Then it is loaded: beside the old
// data when there is some and memory allows, else in its place.
func (l *link) loadFile(src *bulk, id string, offset int64) error {
	o := l.e.opts.Load()
	f, err := createRDB(l.e.disk, o, "sync-from", o.RDBPath != "")
	if err != nil {
		return fmt.Errorf("Opening the temp file needed for MASTER <-> REPLICA synchronization: %w", err)
	}
	defer f.Close()
	defer func() { _ = f.unname() }()
	out := bufio.NewWriterSize(f, 256<<10)
	nothing := func(*rdb.Record) error { return nil }
	got, err := l.parse(l.ctx, io.TeeReader(src, out), src.finish, nothing)
	if err != nil {
		return fmt.Errorf("receiving the RDB from MASTER: %w", err)
	}
	if err = out.Flush(); err == nil {
		err = f.Truncate(got.length) // the parser has also read the end mark
	}
	if err != nil {
		return fmt.Errorf("Write error or short write writing to the DB dump file needed for MASTER <-> REPLICA synchronization: %w", err)
	}
	l.preserveFiles(id, offset)
	content := io.NewSectionReader(f, 0, got.length)
	in := incoming{src: content, finish: func([]byte) error { return nil }, at: rdb.Replication{ID: id, Offset: offset}, received: true}
	if old := tempLink(l.e.disk, o, "sync-old", o.RDBPath); old != "" {
		defer removeLink(l.e.disk, old)
		in.rejected = func() { l.restoreFile(f, old, o.RDBPath) }
	}
	verified, err := f.Info() // other programs can open the file once it has its name
	if err != nil {
		return err
	}
	if err := l.keepFile(f, o.RDBPath); err != nil {
		return err
	}
	// A base must record its position, because elections rank the AOF by it.
	if files := l.e.deps.Files; files != nil && files.WantsBase() && got.at.ID == id && got.at.Offset == offset {
		in.base = l.e.startBaseCopy(o, f, verified)
		defer in.base.close()
	}
	bytes := got.usedMemory
	if bytes == 0 {
		bytes = expansion * l.read.Load()
	}
	t := l.e.deps.Target
	how := LoadAside
	if t.Empty() || !t.CanShadow(bytes) {
		how = LoadInPlace
	}
	return l.load(in, how)
}

// keepFile makes f, which is whole, the node's RDB file at path: a start without the primary, or without having met it yet, finds
// the data and its place in the stream.
func (l *link) keepFile(f *rdbFile, path string) error {
	if path == "" {
		return nil
	}
	err := f.Sync()
	if err != nil {
		return fmt.Errorf("Failed trying to sync the temp DB to disk in MASTER <-> REPLICA synchronization: %w", err)
	}
	received := l.e.receivedAt(path)
	err = l.e.storage.Supersede(func() error {
		if err := f.rename(path); err != nil {
			return err
		}
		l.e.data.receiveFile(received)
		return nil
	})
	if err != nil {
		return fmt.Errorf("Failed trying to rename the temp DB into %s in MASTER <-> REPLICA synchronization: %w", filepath.Base(path), err)
	}
	if err := syncName(l.e.disk, path); err != nil {
		return fmt.Errorf("Failed trying to sync DB directory %s in MASTER <-> REPLICA synchronization: %w", filepath.Dir(path), err)
	}
	l.e.storage.FileReceived()
	return nil
}

// rdbSummary describes an RDB.
type rdbSummary struct {
	at           rdb.Replication // as far as the file records it
	keys, length int64
	usedMemory   int64 // on the primary; 0 if unknown
}

// parse reads one RDB and passes its records to put.
func (l *link) parse(ctx context.Context, src io.Reader, finish func(rest []byte) error, put func(*rdb.Record) error) (got rdbSummary, err error) {
	o := l.e.deps.Target.Reading()
	r := rdb.NewReader(src, o)
	defer r.Release()
	var rec rdb.Record
	for {
		if err := r.Next(&rec); err != nil {
			return got, err
		}
		if err := ctx.Err(); err != nil {
			return got, err // a file would not fail as the connection does
		}
		switch rec.Kind {
		case rdb.KindEnd:
			got.length = r.Offset()
			return got, finish(r.Rest())
		case rdb.KindAux:
			n, err := strconv.ParseInt(string(rec.Text), 10, 64)
			switch {
			case string(rec.Key) == rdb.AuxMarker:
				got.at.Marker = string(rec.Text)
			case string(rec.Key) == "repl-id":
				got.at.ID = string(rec.Text)
			case string(rec.Key) == rdb.AuxMigration:
				if err := put(&rec); err != nil {
					return got, err
				}
			case err != nil || n < 0:
			case string(rec.Key) == "repl-stream-db" && n < int64(o.Databases):
				got.at.StreamDB = int(n)
			case string(rec.Key) == "repl-offset":
				got.at.Offset = n
			case string(rec.Key) == "used-mem":
				got.usedMemory = n
			}
		case rdb.KindKey, rdb.KindSize, rdb.KindFunction:
			l.noteType(rec.Value.Type)
			if rec.Kind == rdb.KindKey {
				got.keys++
			}
			if err := put(&rec); err != nil {
				return got, err
			}
		}
	}
}
