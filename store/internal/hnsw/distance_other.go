//go:build !amd64 || portable

package hnsw

import "github.com/sextantdb/sextant/store/internal/pool"

func dotFloat(a, b []byte) float32 { return dotFloatPortable(a, b) }
func dotInt8(a, b []byte) int32    { return dotInt8Portable(a, b) }
func prefetch([]byte)              {}
func prefetchBlock(*pool.Block)    {}
