package aofcheck

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/rdb"
)

// File is the result of checking one file.
type File struct {
	Name           string
	Size           int64
	Keys, Commands int64 // that were read before any damage
	// Damage is nil if the file is intact. Keep is then Size, and otherwise the end of the last write that is known to be intact.
	Damage error
	Keep   int64

	keyLines []int64 // offsets, if the checksums were skipped
}

// Report describes all files of an AOF.
type Report []File

// Damaged returns the first damaged file and all later ones.
func (r Report) Damaged() Report {
	if i := slices.IndexFunc(r, func(f File) bool { return f.Damage != nil }); i >= 0 {
		return r[i:]
	}
	return nil
}

// HasSkippedChecksums reports whether Repair would switch checksums off.
func (r Report) HasSkippedChecksums() bool {
	return slices.ContainsFunc(r, func(f File) bool { return len(f.keyLines) > 0 })
}

// basePosition is the replication position of an RDB base.
type basePosition struct {
	id     string
	offset int64
}

// Check reads all files. The error is a fault that truncation cannot repair, and the report then covers the earlier files.
func (a *AOF) Check(skipChecksums bool) (report Report, err error) {
	var base basePosition
	for _, name := range a.Files {
		f := File{Name: name}
		if err := f.check(a.path(name), &base, skipChecksums); err != nil {
			return report, fmt.Errorf("%s: %w", name, err)
		}
		report = append(report, f)
	}
	return report, nil
}

func (f *File) check(path string, base *basePosition, skipChecksums bool) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	f.Size = info.Size()
	var start int64
	in := bufio.NewReader(file)
	if magic, _ := in.Peek(rdb.MagicBytes); rdb.Begins(magic) || strings.HasSuffix(f.Name, ".rdb") {
		if start, err = f.readSnapshot(in, base); err != nil {
			return fmt.Errorf("the snapshot cannot be read: %w", err)
		}
	}
	r := aof.NewReader(io.NewSectionReader(file, start, f.Size-start), start)
	if skipChecksums {
		r.SkipChecksums(func(offset int64) { f.keyLines = append(f.keyLines, offset) })
	}
	if err := f.readCommands(r, aof.Source{FS: disk.OS{}, Path: path, Size: f.Size}); err != nil {
		return err
	}
	if first, ok := r.FirstOffset(base.id); ok && base.id != "" && first < base.offset {
		return fmt.Errorf("the base is at replication offset %d, so the commands from offset %d would run twice", base.offset, first)
	}
	return nil
}

// readSnapshot returns the offset behind the snapshot.
func (f *File) readSnapshot(in io.Reader, base *basePosition) (int64, error) {
	r := rdb.NewReader(in, rdb.ReaderOptions{Databases: math.MaxInt32, SkipModuleKeys: true, AcceptNewer: true})
	for rec := new(rdb.Record); rec.Kind != rdb.KindEnd; {
		switch err := r.Next(rec); {
		case err != nil:
			return 0, err
		case rec.Kind == rdb.KindKey:
			f.Keys++
		case rec.Kind == rdb.KindAux && string(rec.Key) == "repl-id":
			base.id = string(rec.Text)
		case rec.Kind == rdb.KindAux && string(rec.Key) == "repl-offset":
			base.offset, _ = strconv.ParseInt(string(rec.Text), 10, 64) // the server also ignores a malformed position
		}
	}
	return r.Offset(), nil
}

// readCommands sets Damage and Keep. It returns only I/O errors.
func (f *File) readCommands(r *aof.Reader, src aof.Source) error {
	f.Keep = r.Offset()
	inMulti := false
	argv, stop := r.Next()
	for ; stop == nil; argv, stop = r.Next() {
		f.Commands++
		inMulti = bytes.EqualFold(argv[0], []byte("MULTI")) || inMulti && !bytes.EqualFold(argv[0], []byte("EXEC"))
		if !inMulti {
			f.Keep = r.Offset()
		}
	}
	f.Keep = max(f.Keep, r.Verified())
	malformed, isMalformed := errors.AsType[*aof.FormatError](stop)
	mismatch, isMismatch := errors.AsType[*aof.ChecksumError](stop)
	switch {
	case isMismatch:
		f.Damage, f.Keep = mismatch, min(f.Keep, mismatch.From)
	case isMalformed && malformed.Reason != "":
		f.Damage = fmt.Errorf("%s in the record at offset %d", malformed.Reason, malformed.Offset)
	case isMalformed:
		f.Damage = fmt.Errorf("the record at offset %d is incomplete", malformed.Offset)
	case !errors.Is(stop, io.EOF):
		return stop
	case inMulti:
		f.Damage = fmt.Errorf("the transaction at offset %d has no EXEC", f.Keep)
	default:
		f.Keep = f.Size
	}
	// A damaged length can hide a checksum line, so the damage may begin before the reader has stopped.
	err := r.CheckGaps(src)
	if hidden, ok := errors.AsType[*aof.ChecksumError](err); ok {
		f.Damage, f.Keep, err = hidden, min(f.Keep, hidden.From), nil
	}
	return err
}
