package search

import "runtime"

// growStack gives a new goroutine the stack that a query needs, while there are few frames to copy. Growing it on demand takes a
// tenth of a small query's time.
//
//go:noinline
func growStack() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}
