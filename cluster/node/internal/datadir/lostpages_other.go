//go:build !linux

package datadir

// withCachedFile does nothing, because only Linux is known to keep the pages that it has failed to write.
func withCachedFile(string, func(f cachedFile, size int64) (int64, error)) (int64, error) {
	return 0, nil
}
