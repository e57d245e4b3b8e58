// Package filesys hides the differences between file systems in syncing directories and measuring free space.
package filesys

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// SyncDir makes the names in a directory durable. Like Redis, it succeeds on a file system that lacks the operation, such as a
// VirtualBox shared folder. SyncUnsupported then reports that.
func SyncDir(dir string) error {
	d, err := os.Open(filepath.Clean(dir))
	if err != nil {
		return err
	}
	return cmp.Or(unsupported.filter(d.Sync()), d.Close())
}

// SyncUnsupported blocks until SyncDir has ignored an error in this process, and returns the first such error. It returns nil if
// quit is closed before that.
func SyncUnsupported(quit <-chan struct{}) error { return unsupported.wait(quit) }

var unsupported = newIgnoredError()

// ignoredError keeps the first error that says that a directory cannot be synced.
type ignoredError struct {
	once sync.Once
	err  error // written before seen is closed
	seen chan struct{}
}

func newIgnoredError() *ignoredError { return &ignoredError{seen: make(chan struct{})} }

func (e *ignoredError) filter(err error) error {
	if !errors.Is(err, syscall.EINVAL) && !errors.Is(err, syscall.EBADF) {
		return err
	}
	e.once.Do(func() {
		e.err = err
		close(e.seen)
	})
	return nil
}

func (e *ignoredError) wait(quit <-chan struct{}) error {
	select {
	case <-e.seen:
		return e.err
	case <-quit:
		return nil
	}
}
