package aof

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Lock keeps a second process from loading, truncating or appending to an AOF. The zero value holds nothing.
type Lock struct {
	mu   sync.Mutex
	file *os.File // guarded by mu
}

// Acquire fails only if another server holds the lock. A full disk or a file system without locks must not prevent a start.
// Servers with different file names may share a directory, as in Redis.
func (l *Lock) Acquire(dir, dirName, fileName string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(dir, "."+dirName+"."+fileName+".lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		_ = f.Close()
		return fmt.Errorf("another server uses the append only file in %s; give each server its own dir", filepath.Join(dir, dirName))
	}
	l.file = f
	return nil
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
