package aof

// Acquire fails only if another server holds the lock. A full disk or a file system without locks must not prevent a start.
// Servers with different file names may share a directory, as in Redis.
func (l *Lock) Acquire(dir, dirName, fileName string) error {
	return l.AcquireOrWarn(dir, dirName, fileName, func(error) {})
}
