package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"
)

// Anchor ties a base to its log. The base has exactly the writes up to Tick, provided that the log continues from the object Seq
// to that tick without a gap or a new generation.
type Anchor struct {
	Tick  Tick   `json:"tick"`
	Seq   int64  `json:"seq"`   // an object that was written before the base was taken
	Hash  string `json:"hash"`  // of that object
	Total int64  `json:"total"` // of that object
}

// Anchor returns the anchor of a base that was taken at tick, after h was written.
func (h *Header) Anchor(tick Tick) Anchor { return Anchor{tick, h.Seq, h.Hash, h.Total} }

// Base is a backup in a continuous archive.
type Base struct {
	Anchor
	At Location
	// Began and Taken are the times of its first file and of its snapshots, by the archiver's clock.
	Began, Taken time.Time
	Bytes        int64
	// Err is set if the manifest is unusable. It is fs.ErrNotExist while the base is incomplete.
	Err error
	// Damage is set if a file does not match its checksum. Prune finds that, and a caller may set it from an earlier call.
	Damage error
	// Intact is set if all files have matched their checksums. Prune and its caller set it like Damage.
	Intact bool
	// IncompleteFor is how long the caller of Prune has seen the base incomplete, on the monotonic clock.
	IncompleteFor time.Duration

	files []File

	contents *Contents // see TrackRules
}

// skew returns how far the primaries' clocks were ahead of the archiver's.
func (b *Base) skew() time.Duration { return b.Tick.End().Sub(b.Taken) }

// checkSizes fails unless every file exists with the size in the manifest.
func (b *Base) checkSizes(ctx context.Context) error {
	for _, want := range b.files {
		f, size, err := b.At.storage().Open(ctx, b.At.join(want.Name))
		if err != nil {
			return err
		}
		_ = f.Close()
		if size != want.Bytes {
			return fmt.Errorf("%q does not match the size in the manifest", want.Name)
		}
	}
	return nil
}

// checkSums reads every file as it is stored, so it needs no key.
func (b *Base) checkSums(ctx context.Context) error {
	stored := &Archive{Manifest: Manifest{Format: plainFormat}, at: Location{Path: b.At.Path, Storage: b.At.Storage}}
	for _, want := range b.files {
		err := stored.read(ctx, want, func(in io.Reader) error {
			_, err := io.Copy(io.Discard, in)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Incomplete reports whether the base is being written, or was abandoned.
func (b *Base) Incomplete() bool { return errors.Is(b.Err, fs.ErrNotExist) }

// deleted reports whether the base has lost its manifest since it was listed. Retention deletes the manifest before the base's
// other files, and before the objects that it needs.
func (b *Base) deleted(ctx context.Context) bool {
	if b.Incomplete() {
		return false
	}
	_, err := readManifest(ctx, b.At)
	return errors.Is(err, fs.ErrNotExist)
}

// NewBase returns the location for a base that begins now.
func (l Log) NewBase(now time.Time) Location { return l.Sub(baseDir).Sub(now.UTC().Format(DatedName)) }

// Bases returns the bases in the order of the log, newest first. Those without a usable manifest come last.
func (l Log) Bases(ctx context.Context) (bases []Base, _ error) {
	names, err := l.Sub(baseDir).list(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range datedBackups(names) {
		b := Base{At: l.Sub(baseDir).Sub(name)}
		b.Began, _ = time.Parse(DatedName, name) // datedBackups has checked it
		var a Archive
		a.Manifest, b.Err = readManifest(ctx, b.At)
		if storageFailed(b.Err) {
			return nil, b.Err
		}
		b.Anchor, b.Bytes, b.Taken = a.Log, a.Size(), cmp.Or(a.Time, b.Began)
		if b.Err == nil && b.Seq < 1 {
			b.Err = errors.New("it is foreign: it is not the base of a log")
		}
		for _, s := range a.Shards {
			b.files = append(b.files, File{s.File, s.Bytes, s.SHA256})
		}
		if a.Shared.Name != "" {
			b.files = append(b.files, a.Shared)
		}
		bases = append(bases, b)
	}
	slices.SortStableFunc(bases, func(a, b Base) int { return cmp.Or(cmp.Compare(b.Seq, a.Seq), cmp.Compare(b.Tick, a.Tick)) })
	return bases, nil
}

// storageFailed reports whether err leaves open what the storage holds.
func storageFailed(err error) bool {
	_, storage := errors.AsType[*fs.PathError](err)
	return storage && !errors.Is(err, fs.ErrNotExist) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

var (
	errForeignBase = errors.New("it is foreign: it belongs to another log")
	// ErrNotReached reports a base whose tick the log has not reached yet, or never will.
	ErrNotReached = errors.New("the log does not reach its time")
)

// Attach checks that a base belongs to the log, and returns the newest object that has no later write than the base. A replay
// continues after that object, and skips the records up to the base's tick.
func (l Log) Attach(ctx context.Context, b *Base, last int64) (Header, error) {
	if b.Err != nil {
		return Header{}, b.Err
	}
	at, err := l.Header(ctx, b.Seq)
	if err != nil {
		return at, err
	} else if at.Hash != b.Hash || at.Tick > b.Tick {
		return at, errForeignBase
	}
	for at.Tick < b.Tick {
		if at.Seq >= last {
			return at, ErrNotReached
		}
		next, err := l.Header(ctx, at.Seq+1)
		if err != nil {
			return at, err
		}
		switch err := next.follows(&at); {
		case err != nil:
			return at, &ObjectError{next.Seq, Foreign, err}
		case next.Kind != Writes:
			return at, ErrNotReached
		case next.Tick > b.Tick:
			return at, nil
		}
		at = next
	}
	return at, nil
}

// Current returns the newest intact base from which the log leads to head, or nil. It counts a base that the log has yet to reach.
func (l Log) Current(ctx context.Context, bases []Base, head *Header) (*Base, error) {
	for i := range bases {
		if b := &bases[i]; b.Err == nil && b.Damage == nil && b.Seq >= head.Start {
			at, err := l.Attach(ctx, b, head.Seq)
			if err == nil || err == ErrNotReached && at.Seq >= head.Seq {
				err = b.checkSizes(ctx)
			}
			switch {
			case err == nil:
				return b, nil
			case storageFailed(err):
				return nil, err
			}
		}
	}
	return nil, nil
}

// Prune deletes what is not needed to restore the times from horizon on: the bases and the objects before the newest base that
// is at least that old and intact. It keeps foreign bases, and those with a damaged manifest.
func (l Log) Prune(ctx context.Context, bases []Base, horizon Tick, last int64) error {
	var oldest *Base // that is kept
	floor := last
	for i := range bases {
		b := &bases[i]
		var err error
		switch {
		case b.Incomplete() && b.abandoned(bases, oldest):
			err = deleteBackup(ctx, b.At)
		case b.Err != nil:
		case oldest != nil:
			var own bool
			if own, err = l.owns(ctx, b); own {
				err = deleteBackup(ctx, b.At)
			}
		default:
			floor = min(floor, b.Seq)
			if b.Tick > horizon {
				break
			}
			var reached Header
			if reached, err = l.reachedBefore(ctx, b, last); err != nil || reached.Tick > horizon {
				break
			}
			if err = l.checkSuccessor(ctx, b, bases[i+1:], last); err == nil {
				oldest = b
			}
			if reached.Tick > b.Tick { // a restore needs that evidence too
				floor = min(floor, reached.Seq)
			}
		}
		if storageFailed(err) {
			return fmt.Errorf("%s: %w", b.At.Path, err)
		}
	}
	if oldest == nil {
		return nil
	}
	return l.deleteBefore(ctx, floor)
}

// WritingGrace is how long an incomplete base is kept whatever its date, because another archiver's clock may be behind.
const WritingGrace = time.Hour

// abandoned reports whether no archiver is still writing an incomplete base. oldest is the oldest base to keep, or nil.
func (b *Base) abandoned(bases []Base, oldest *Base) bool {
	complete := func(other Base) bool { return other.Err == nil }
	supersedes := func(other Base) bool { return complete(other) && other.Began.After(b.Began) }
	datedOld := oldest != nil && supersedes(*oldest) || time.Since(b.Began) > abandonedAfter && slices.ContainsFunc(bases, supersedes)
	return datedOld && b.IncompleteFor >= WritingGrace || b.IncompleteFor > abandonedAfter && slices.ContainsFunc(bases, complete)
}

// reachedBefore returns the end of the segment that had reached the latest time before that of b began, or a zero header. A base
// is no older than that, whatever the primaries' clocks said. It ignores times that the object last has not reached again.
func (l Log) reachedBefore(ctx context.Context, b *Base, last int64) (latest Header, _ error) {
	head, err := l.Header(ctx, last)
	if err != nil {
		return latest, err
	}
	h, err := l.Header(ctx, b.Seq)
	for err == nil && h.Start > 1 && h.Start <= h.Seq {
		if h, err = l.segmentEnd(ctx, h.Start); h.Tick > latest.Tick && h.Tick <= head.Tick {
			latest = h
		}
	}
	return latest, err
}

// owns reports whether a base belongs to this log, or to a part of it that is deleted.
func (l Log) owns(ctx context.Context, b *Base) (bool, error) {
	h, err := l.Header(ctx, b.Seq)
	return h.Hash == b.Hash || IsMissing(err), err
}

// checkSuccessor fails unless b can replace the older bases. It reads b's files only if it would replace one, and its state is unknown.
func (l Log) checkSuccessor(ctx context.Context, b *Base, older []Base, last int64) error {
	if b.Damage != nil {
		return b.Damage
	} else if _, err := l.Attach(ctx, b, last); err != nil {
		return err
	} else if err := b.checkSizes(ctx); err != nil {
		return err
	}
	replaced := func(old Base) bool {
		if old.Err != nil {
			return false
		}
		own, err := l.owns(ctx, &old)
		return own || storageFailed(err)
	}
	if b.Intact || !slices.ContainsFunc(older, replaced) {
		return nil
	}
	err := b.checkSums(ctx)
	if !storageFailed(err) {
		b.Damage, b.Intact = err, err == nil
	}
	return err
}

func (l Log) deleteBefore(ctx context.Context, floor int64) error {
	dirs, err := l.numbers(ctx, logDir)
	for _, dir := range dirs {
		if err == nil && dir < floor/objectsPerDir {
			err = l.storage().Delete(ctx, l.join(dirName(dir))+"/")
		}
	}
	if err != nil {
		return err
	}
	seqs, err := l.objectsIn(ctx, floor/objectsPerDir)
	for _, seq := range seqs {
		if err == nil && seq < floor {
			err = l.storage().Delete(ctx, l.join(objectName(seq)))
		}
	}
	return err
}
