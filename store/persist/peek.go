package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/rdb"
)

// PeekPosition returns the replication position that Load would end at, in time independent of the data size.
// The position is nil if it is unknown or there is no AOF (see Present). Most of the data is not verified, so
// Load can still fail.
func (a *AOF) PeekPosition() (*rdb.Replication, error) {
	if err := a.Bad(); err != nil {
		return nil, err
	}
	for _, path := range slices.Backward(a.Paths()) {
		at, err := peekFile(a.o.FS, path)
		switch {
		case errors.Is(err, aof.ErrNoAnchor):
			return a.rememberedEnd(path), nil
		case err != nil:
			return nil, peekError(path, err)
		case at != nil:
			return at, nil
		}
	}
	return nil, nil
}

// fileEnd is the position at the end of a file, for as long as the file keeps its size. It stands in for the
// anchors that a file lacks if it was written without checksums.
type fileEnd struct {
	path string
	size int64
	at   rdb.Replication
}

func (a *AOF) rememberEnd(path string, at *rdb.Replication) {
	var end *fileEnd
	if size, err := a.o.FS.Size(path); err == nil && at != nil {
		end = &fileEnd{path, size, *at}
	}
	a.loadedEnd.Store(end)
}

func (a *AOF) rememberedEnd(path string) *rdb.Replication {
	end := a.loadedEnd.Load()
	if size, err := a.o.FS.Size(path); err != nil || end == nil || end.path != path || end.size != size {
		return nil
	}
	return new(end.at)
}

// PeekPosition returns the replication position in the header of the RDB file at path. The position is nil if
// the file has none or does not exist. The data is not verified, so File can still fail.
func (l *Loader) PeekPosition(path string) (*rdb.Replication, error) {
	at, err := peekRDB(l.o.FS, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, peekError(path, err)
	}
	return at, nil
}

func peekError(path string, err error) error {
	return fmt.Errorf("reading the replication position of %s: %w", path, markCorrupt(err))
}

// peekFile returns the position at the end of one file of an AOF, or nil if that file records none.
func peekFile(fsys disk.FS, path string) (*rdb.Replication, error) {
	size, err := fsys.Size(path)
	if err != nil || size == 0 {
		return nil, err
	}
	src := aof.Source{FS: fsys, Path: path, Size: size}
	magic, err := src.Read(0, int64(rdb.MagicBytes))
	if err != nil {
		return nil, err
	}
	if rdb.Begins(magic) {
		return peekRDB(fsys, path)
	}
	at, err := src.PeekPosition()
	if err != nil || at.ID == "" {
		return nil, err
	}
	return &rdb.Replication{ID: at.ID, Offset: at.Offset, Marker: at.Marker}, nil
}

// peekRDB reads the auxiliary fields, which precede all other records.
func peekRDB(fsys disk.FS, path string) (*rdb.Replication, error) {
	f, _, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r := rdb.NewReader(f, rdb.ReaderOptions{Databases: 1 << 30, AcceptNewer: true}) // the load checks the version
	var fields replFields
	for rec := (rdb.Record{Kind: rdb.KindAux}); rec.Kind == rdb.KindAux && fields.position() == nil; {
		if err := r.Next(&rec); err != nil {
			return nil, err
		}
		if rec.Kind == rdb.KindAux {
			fields.take(string(rec.Key), string(rec.Text))
		}
	}
	return fields.position(), nil
}

// replFields collects the auxiliary fields of an RDB file that make up its replication position.
type replFields struct {
	at                      rdb.Replication
	hasDB, hasID, hasOffset bool
}

// take reports whether the field belongs to the position. As in Redis, a malformed number counts as 0.
func (f *replFields) take(name, val string) bool {
	n, err := strconv.ParseInt(val, 10, 64)
	if err != nil {
		n = 0
	}
	switch strings.ToLower(name) {
	case "repl-stream-db":
		f.at.StreamDB, f.hasDB = int(n), true
	case rdb.AuxMarker:
		f.at.Marker = val
	case "repl-id":
		if len(val) == 40 {
			f.at.ID, f.hasID = val, true
		}
	case "repl-offset":
		f.at.Offset, f.hasOffset = n, true
	default:
		return false
	}
	return true
}

// position returns nil unless all fields were present.
func (f *replFields) position() *rdb.Replication {
	if !f.hasDB || !f.hasID || !f.hasOffset {
		return nil
	}
	return &f.at
}
