package aof

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Lock keeps a second process from loading, truncating or appending to an AOF. The zero value holds nothing.
type Lock struct {
	mu   sync.Mutex
	file *os.File // guarded by mu
}

// AcquireOrWarn fails only if another server holds the lock. A full disk or a file system without locks must not prevent a start, so it
// passes such a reason to warn. Servers with different file names may share a directory, as in Redis.
func (l *Lock) AcquireOrWarn(dir, dirName, fileName string, warn func(error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		return nil
	}
	f, err := openLockFile(lockPath(dir, dirName, fileName), filepath.Join(dir, dirName))
	if err == nil {
		if err = lockExclusively(f); err == nil {
			l.file = f
			return nil
		}
		_ = f.Close()
		err = &os.PathError{Op: "flock", Path: f.Name(), Err: err}
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another server uses the append only file in %s; give each server its own dir", filepath.Join(dir, dirName))
	}
	warn(err)
	return nil
}

// Sign stores a description of this process in the lock file, if it holds the lock.
func (l *Lock) Sign(holder string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return
	}
	if _, err := l.file.WriteAt([]byte(holder), 0); err == nil { // overwriting needs no space on a full disk
		_ = l.file.Truncate(int64(len(holder)))
	}
}

// Signature returns what the last holder of the lock has signed, or "".
func Signature(dir, dirName, fileName string) string {
	text, _ := os.ReadFile(lockPath(dir, dirName, fileName)) // there may be no file
	return string(text)
}

// lockExclusively outlasts a call of Locked by another process, which holds the lock for a moment.
func lockExclusively(f *os.File) (err error) {
	const attempts, pause = 10, 5 * time.Millisecond
	for range attempts {
		if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			break
		}
		time.Sleep(pause) // flock has no timeout
	}
	return err
}

func lockPath(dir, dirName, fileName string) string {
	return filepath.Join(dir, "."+dirName+"."+fileName+".lock")
}

// Locked reports whether a server holds the lock. It creates no file.
func Locked(dir, dirName, fileName string) bool {
	f, err := os.Open(lockPath(dir, dirName, fileName))
	if err != nil {
		return false
	}
	probe := Lock{file: f}
	defer probe.Release()
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// openLockFile gives a file that it creates to the owner of the AOF's directory. The server could not open a file that root's
// check-aof had created.
func openLockFile(path, aofDir string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return os.OpenFile(path, os.O_RDWR, 0)
	}
	var owner syscall.Stat_t
	if err == nil && syscall.Stat(aofDir, &owner) == nil {
		_ = f.Chown(int(owner.Uid), int(owner.Gid)) // only root may; the lock works for this process either way
	}
	return f, err
}

// Release does nothing if the lock is not held.
func (l *Lock) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		_ = syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN) // a child process may still have the descriptor
		_ = l.file.Close()
		l.file = nil
	}
}
