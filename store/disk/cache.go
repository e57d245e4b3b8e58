package disk

// releaseBytes is the unit in which a file leaves the page cache. The incomplete last unit stays, so that an append never has
// to read its page from the disk.
const releaseBytes = 4 << 20

// maxReleaseBytes bounds what one Sync frees, because the writer may be waiting for it. Older pages are left to the kernel.
const maxReleaseBytes = 128 * releaseBytes

// Uncached returns a File that frees the page cache of what each Sync has made durable. The next writes reuse those pages, and
// so need not reclaim memory or fault it in from the hypervisor. It returns f itself unless OS opened it.
//
// What the file already holds stays cached: an earlier process may have failed to sync it, and a later sync does not report that.
func Uncached(f File) File {
	if watched, ok := f.(interface{ uncached() File }); ok {
		return watched.uncached()
	}
	osFile, ok := f.(file)
	if !ok {
		return f
	}
	info, err := osFile.Stat()
	if err != nil {
		return f
	}
	return &uncachedFile{file: osFile, cursor: releaseCursor{released: info.Size()}}
}

type uncachedFile struct {
	file
	cursor releaseCursor // owned by the goroutine that calls Sync
}

func (f *uncachedFile) Sync() error {
	var size int64
	if info, err := f.Stat(); err == nil { // first, because writes continue during the sync
		size = info.Size()
	}
	err := f.file.Sync()
	if from, to := f.cursor.advance(size, err); from < to {
		dropCache(f.File, from, to)
	}
	return err
}

// releaseCursor decides which part of a file may leave the page cache.
type releaseCursor struct {
	released int64
	// failed is set for good by a failed sync. The kernel then marks the unwritten pages as clean, and they are the only copy.
	failed bool
}

// advance returns the range to release after a sync that began when the file had the given size.
func (c *releaseCursor) advance(size int64, syncErr error) (from, to int64) {
	from = c.released
	c.failed = c.failed || syncErr != nil
	if !c.failed {
		c.released = max(from, size-size%releaseBytes)
	}
	return max(from, c.released-maxReleaseBytes), c.released
}
