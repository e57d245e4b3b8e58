package disk

import "io"

// syncEveryBytes is how much may be written to a file before it is synced, so that the last
// sync is short and the disk's queue is not filled at once (rdb-save-incremental-fsync,
// aof-rewrite-incremental-fsync).
const syncEveryBytes = 4 << 20

// Paced returns a writer to file that, if on, syncs it every 4 MiB. A failed sync is the error of that Write.
func Paced(file File, on bool) io.Writer {
	if !on {
		return file
	}
	return &paced{file: file}
}

// paced is owned by who writes.
type paced struct {
	file     File
	unsynced int
}

func (w *paced) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if w.unsynced += n; err == nil && w.unsynced >= syncEveryBytes {
		w.unsynced = 0
		err = w.file.Sync()
	}
	return n, err
}
