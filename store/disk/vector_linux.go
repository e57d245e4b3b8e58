package disk

import "golang.org/x/sys/unix"

// WriteVector implements VectorWriter.
func (f file) WriteVector(parts [][]byte) (n int, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	// After an error or a short write, Write continues and reports the cause.
	_ = raw.Write(func(fd uintptr) bool {
		if written, err := unix.Writev(int(fd), parts); err == nil {
			n = written
		}
		return true
	})
	return f.writeFrom(parts, n)
}

// writeFrom writes what follows the first n bytes of parts, and returns the total.
func (f file) writeFrom(parts [][]byte, n int) (int, error) {
	skip := n
	for _, p := range parts {
		if skip >= len(p) {
			skip -= len(p)
			continue
		}
		written, err := f.Write(p[skip:])
		n, skip = n+written, 0
		if err != nil {
			return n, err
		}
	}
	return n, nil
}
