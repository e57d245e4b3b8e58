package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	idName      = "id"
	idLength    = 26 // of rand.Text
	probePrefix = "probe-"

	probeDeleteTimeout = 5 * time.Second
)

var (
	// ErrTaken reports that another writer has created the object.
	ErrTaken = errors.New("another writer has continued the log")
	// ErrNewGap refuses a seal that its successor could not reach.
	ErrNewGap = errors.New("the log has a new gap, which the standby cannot follow")
	// ErrOverwrites reports a storage on which two writers could fork the log.
	ErrOverwrites = errors.New("the storage does not support conditional writes (If-None-Match)")
)

// Claim returns the ID for a new log, which is the same for all writers. It fails with ErrOverwrites if the storage cannot hold one,
// and then leaves the contents of the location as they were, or names the object that it could not delete.
func (l Log) Claim(ctx context.Context) (string, error) {
	if names, err := l.list(ctx); err != nil {
		return "", err
	} else if slices.Contains(names, manifestName) || slices.Contains(names, nodesName) {
		return "", fmt.Errorf("%s holds an ordinary backup", l.Path)
	}
	id, err := l.readID(ctx)
	if err == nil { // writing the same bytes again does no harm
		return id, l.expectConflict(ctx, idName, id)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	id = rand.Text()
	if err := l.probe(ctx, probePrefix+id); err != nil {
		return "", err
	}
	if err := l.createText(ctx, idName, id); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return l.readID(ctx)
}

func (l Log) readID(ctx context.Context) (string, error) {
	f, _, err := l.storage().Open(ctx, l.Sub(logDir).join(idName))
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, idLength))
	return string(text), err
}

func (l Log) createText(ctx context.Context, name, text string) error {
	return l.storage().Create(ctx, l.Sub(logDir).join(name), int64(len(text)), func() io.Reader { return strings.NewReader(text) })
}

// expectConflict creates an object that exists, and returns ErrOverwrites if the storage allows that.
func (l Log) expectConflict(ctx context.Context, name, text string) error {
	if err := l.createText(ctx, name, text); !errors.Is(err, fs.ErrExist) {
		return cmp.Or(err, ErrOverwrites)
	}
	return nil
}

// probe tests conditional writes with an object that no other writer uses. It then deletes the object, even if ctx has ended or a
// request has failed, because an ordinary backup refuses a location that holds one.
func (l Log) probe(ctx context.Context, name string) error {
	err := l.createText(ctx, name, name)
	if err == nil || errors.Is(err, fs.ErrExist) { // a request that was sent twice finds its own object
		err = l.expectConflict(ctx, name, name)
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeDeleteTimeout)
	defer cancel()
	path := l.Sub(logDir).join(name)
	deleteErr := l.storage().Delete(cleanup, path)
	if deleteErr != nil && errors.Is(err, ErrOverwrites) {
		return fmt.Errorf("%w; remove the test object %s before you use this location (%w)", err, path, deleteErr)
	}
	return err // an archiver needs no right to delete, and readers ignore the object
}

// Body collects the records of one object, and encodes them as they arrive. One goroutine uses it at a time.
type Body struct {
	records  recordWriter
	encoding string
	flushes  bool
	states   bool
	finish   func() error // ends the encoding; until then, the encoder's goroutine owns stored and sum
	stored   spool
	sum      hash.Hash
}

// NewBody returns an empty body. The caller must close it.
func (l Log) NewBody() *Body {
	b := &Body{sum: sha256.New()}
	to, wait := io.MultiWriter(&b.stored, b.sum), func() error { return nil }
	if l.Codec != nil && l.Codec.Suffix() != "" {
		out, in := io.Pipe()
		done := make(chan error, 1)
		go func(stored io.Writer) {
			err := l.Codec.Encode(stored, out)
			out.CloseWithError(err)
			done <- err
		}(to)
		b.encoding, to, wait = l.Codec.Suffix(), in, func() error { return cmp.Or(in.Close(), <-done) }
	}
	b.records.out = bufio.NewWriterSize(to, recordBuffer)
	b.finish = sync.OnceValue(func() error { return cmp.Or(b.records.out.Flush(), wait()) })
	return b
}

// Add appends a record. Its tick must not be lower than that of the previous one.
func (b *Body) Add(r *Record) error {
	b.flushes, b.states = b.flushes || r.Flush != nil, b.states || r.State != nil
	return b.records.write(r)
}

// Len returns the approximate size of the records before compression. b may be nil.
func (b *Body) Len() int64 {
	if b == nil {
		return 0
	}
	return b.records.bytes
}

// Spill ends the body and moves it to a temporary file. After an error, it is still in memory. b may be nil.
func (b *Body) Spill() error {
	if b == nil {
		return nil
	} else if err := b.finish(); err != nil {
		return err
	}
	return b.stored.spill()
}

// Close frees the body, which may be nil.
func (b *Body) Close() {
	if b != nil {
		_ = b.finish()
		b.stored.close()
	}
}

// Append creates the object after prev, and returns its complete header. h comes from prev.Next, and body may be nil.
// Append can be repeated after an error. It fails with ErrTaken if a different object has that number.
func (l Log) Append(ctx context.Context, prev *Header, h Header, body *Body) (Header, error) {
	if err := h.follows(prev); err != nil {
		return h, fmt.Errorf("cannot write %s: %w", objectName(h.Seq), err)
	}
	stored := new(spool)
	if body != nil {
		if err := body.finish(); err != nil {
			return h, errors.New("encoding a log object: " + err.Error()) // not wrapped: a retry cannot help
		}
		stored = &body.stored
		if body.flushes {
			h.Flushed = h.Seq
		}
		if body.states {
			h.Stated = h.Seq
		}
		h.Encoding, h.Bytes, h.SHA256, h.Total = body.encoding, stored.size, hex.EncodeToString(body.sum.Sum(nil)), prev.Total+stored.size
	}
	prefix, err := h.encode()
	if err == nil {
		contents := func() io.Reader { return io.MultiReader(bytes.NewReader(prefix), stored.reader()) }
		err = l.storage().Create(ctx, l.join(objectName(h.Seq)), int64(len(prefix))+stored.size, contents)
	}
	if errors.Is(err, fs.ErrExist) { // perhaps from an attempt whose response was lost
		var existing Header
		if existing, err = l.Header(ctx, h.Seq); err == nil && existing.Hash != h.Hash {
			err = ErrTaken
		}
	}
	return h, err
}

// Seal ends a generation at the newest object, even while its archiver is writing. It returns the existing seal if the log
// already ends with one for that generation and successor. A forced seal fails if there is a gap after the object applied.
func (l Log) Seal(ctx context.Context, generation int64, successor string, forced bool, applied int64) (Header, error) {
	head, err := l.Head(ctx)
	for err == nil {
		seal := head.Next(Seal)
		seal.Successor, seal.Forced = successor, forced
		switch {
		case head.Seq == 0:
			return head, errors.New("the log is empty")
		case head.Kind == Seal && head.Generation == generation && head.Successor == successor:
			return head, nil
		case seal.Generation != generation:
			return head, fmt.Errorf("the log is at generation %d of cluster %s, not at generation %d", seal.Generation, seal.Cluster, generation)
		case forced && head.Start > applied:
			return head, ErrNewGap
		}
		if seal, err = l.Append(ctx, &head, seal, nil); err != ErrTaken {
			return seal, err
		}
		head, err = l.Header(ctx, seal.Seq)
	}
	return head, err
}
