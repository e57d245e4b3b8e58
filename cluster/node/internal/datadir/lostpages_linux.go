package datadir

import (
	"errors"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// withCachedFile passes the file at path to use. It does nothing if the file is read-only, because no process can then append to it,
// or if its file system has no direct reads.
func withCachedFile(path string, use func(f cachedFile, size int64) (int64, error)) (int64, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, nil //nolint:nilerr // the load and the first write report it
	}
	defer file.Close()
	direct, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return 0, nil //nolint:nilerr // there is nothing to compare with
	}
	defer direct.Close()
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	aligned, err := unix.Mmap(-1, 0, compareBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Munmap(aligned) }()
	return use(osCachedFile{file, direct, aligned}, info.Size())
}

type osCachedFile struct {
	*os.File
	direct  *os.File
	aligned []byte // direct reads need an aligned buffer
}

func (f osCachedFile) cached(offset int64, length int) bool {
	mapped, err := unix.Mmap(int(f.Fd()), offset, length, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Munmap(mapped) }()
	pages := make([]byte, (length+os.Getpagesize()-1)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(length), uintptr(unsafe.Pointer(&pages[0])))
	return errno != 0 || slices.ContainsFunc(pages, func(state byte) bool { return state&1 != 0 })
}

// readDisk reads once, because a second read after the short one at the end of the file would not be aligned.
func (f osCachedFile) readDisk(offset int64) ([]byte, error) {
	n, err := unix.Pread(int(f.direct.Fd()), f.aligned, offset)
	if errors.Is(err, unix.EINVAL) {
		return nil, errors.ErrUnsupported
	}
	return f.aligned[:max(n, 0)], err
}
