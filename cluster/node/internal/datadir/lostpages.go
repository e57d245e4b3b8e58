package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/aof"
)

// When Linux fails to write a page, it reports that to one fsync, and keeps the page in its cache as if it were on the disk. The next
// process would load it from the cache and append behind it, and after a reboot the file would have a hole before acknowledged writes.

// compareBytes is the unit in which a file is compared. It is a multiple of every block size.
const compareBytes = 1 << 20

// cachedFile is a file whose content in the page cache can differ from that on the disk.
type cachedFile interface {
	// ReadAt and WriteAt use the cache.
	io.ReaderAt
	io.WriterAt
	Sync() error
	// cached reports whether any part of the range may be in the cache.
	cached(offset int64, length int) bool
	// readDisk returns at most compareBytes from the disk. The result is valid until the next call.
	readDisk(offset int64) ([]byte, error)
}

// RewriteLostPages must run before the AOF is loaded. After an unclean exit, it writes again what the incremental files have only in
// the page cache.
func (d *Dir) RewriteLostPages() error {
	return d.repairIncrementalFiles(func(path string) (int64, error) { return withCachedFile(path, rewriteLostPages) })
}

func (d *Dir) repairIncrementalFiles(repair func(path string) (rewritten int64, _ error)) error {
	v := d.settings()
	proof := d.lastRun.read(v).Proof
	if stamp, _ := d.stamp(v); proof != "" && proof != shard.ProofAlways && proof == stamp {
		return nil
	}
	dir := aof.Dir{Parent: v.Dir, Name: v.AppendDirname}
	entries, _ := d.fs.ReadDir(dir.Path(".")) // the load reports an unusable directory
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), v.AppendFilename+".") || !strings.HasSuffix(e.Name(), ".incr.aof") {
			continue
		}
		path := dir.Path(e.Name())
		rewritten, err := repair(path)
		if err != nil {
			return fmt.Errorf("a part of %s is only in memory after a disk error, and cannot be written: %w", path, err)
		}
		if rewritten > 0 {
			d.log.Warn("A part of {file} was only in memory after a disk error. Wrote {bytes} bytes again.", zap.String("file", path), zap.Int64("bytes", rewritten))
		}
	}
	return nil
}

// rewriteLostPages makes the disk hold what the cache shows of f, and returns the number of bytes that it wrote.
func rewriteLostPages(f cachedFile, size int64) (rewritten int64, _ error) {
	_ = f.Sync() // the comparison finds whatever this fails to write
	buffer := make([]byte, compareBytes)
	for offset := int64(0); offset < size; offset += compareBytes {
		inCache := buffer[:min(compareBytes, size-offset)]
		if !f.cached(offset, len(inCache)) {
			continue
		}
		if _, err := f.ReadAt(inCache, offset); err != nil {
			continue // the load reports it
		}
		onDisk, err := f.readDisk(offset)
		if errors.Is(err, errors.ErrUnsupported) {
			break
		}
		if err == nil && bytes.Equal(inCache, onDisk) {
			continue
		}
		if _, err := f.WriteAt(inCache, offset); err != nil {
			return rewritten, err
		}
		rewritten += int64(len(inCache))
	}
	if rewritten == 0 {
		return 0, nil
	}
	return rewritten, f.Sync()
}
