package persist

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/rdb"
)

// ErrDamaged matches, with errors.Is, the load errors that mean corrupt file content. It does not match I/O
// errors, unsupported data, or files that the configuration does not allow.
var ErrDamaged = errors.New("the data file is damaged")

// damageError makes an error match ErrDamaged without changing its text.
type damageError struct{ error }

func (e damageError) Unwrap() []error { return []error{e.error, ErrDamaged} }

func damaged(err error) error { return damageError{err} }

// markCorrupt makes the corruption errors of the file formats match ErrDamaged.
func markCorrupt(err error) error {
	_, corrupt := errors.AsType[*rdb.CorruptError](err)
	_, mismatch := errors.AsType[*aof.ChecksumError](err)
	_, badManifest := errors.AsType[*aof.ManifestError](err)
	if corrupt || mismatch || badManifest {
		return damaged(err)
	}
	return err
}

// classifyRDB marks a load error as damage if the file fails its checksum. A flipped bit can look like
// unsupported data, which ends the load before the checksum is reached.
func classifyRDB(ctx context.Context, src aof.Source, err error, o LoadOptions) error {
	_, ioFailed := errors.AsType[*fs.PathError](err)
	if ctx.Err() != nil || o.SkipChecksum || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNotEmpty) || ioFailed {
		return err
	}
	if failsCRC64(src) {
		return damaged(fmt.Errorf("%w; the file also fails its checksum", err))
	}
	return err
}

// failsCRC64 reports whether an RDB file ends in a checksum that does not match. An unreadable file proves nothing.
func failsCRC64(src aof.Source) bool {
	const (
		sumBytes = 8
		opEOF    = 0xff
	)
	body := src.Size - sumBytes
	if body < 1 {
		return false
	}
	if head, err := src.Read(0, 3); err != nil || string(head) == "VCS" { // a file that Valkey compressed does not end in its CRC
		return false
	}
	tail, err := src.Read(body-1, 1+sumBytes)
	if err != nil || tail[0] != opEOF { // old versions have no checksum
		return false
	}
	f, err := src.OpenAt(0)
	if err != nil {
		return false
	}
	defer f.Close()
	var crc crc64Writer
	_, err = io.CopyN(&crc, f, body)
	want := binary.LittleEndian.Uint64(tail[1:])
	return err == nil && want != 0 && want != uint64(crc)
}

type crc64Writer uint64

func (c *crc64Writer) Write(p []byte) (int, error) {
	*c = crc64Writer(rdb.CRC64(uint64(*c), p))
	return len(p), nil
}

func (l *aofFile) source() aof.Source {
	return aof.Source{FS: l.a.o.FS, Path: l.a.dir.Path(l.f.Name), Size: l.size}
}

// stopError judges why the reader has stopped in b. It returns nil at the end of the file and at a torn write.
func (l *aofFile) stopError(b *aof.Batch) error {
	err := b.Err
	if errors.Is(err, io.EOF) || errors.Is(err, aof.ErrTruncated) || l.zeroTail(err) {
		if err = l.reader.CheckGaps(l.source()); err == nil {
			return nil
		}
	}
	mismatch, ok := errors.AsType[*aof.ChecksumError](err)
	if !ok {
		return l.unreadable(err)
	}
	return damaged(fmt.Errorf("%w %s: %w; %s. If you edited the file on purpose, add --accept-edits", aof.ErrFormat, l.f.Name, mismatch, advice))
}

// refused is called when the record at offset, in batch b, cannot be executed. It reads on to the checksum
// that covers the record, because a flipped bit can look like an unknown command. It returns the damage, or else err.
func (l *aofFile) refused(ctx context.Context, err error, offset int64, b *aof.Batch, next func() *aof.Batch) error {
	for ctx.Err() == nil && b.Err == nil && b.Checked && b.Verified <= offset {
		b = next()
	}
	if b.Err == nil || !b.Checked {
		return err
	}
	return cmp.Or(l.stopError(b), err)
}
