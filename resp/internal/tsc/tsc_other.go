//go:build !linux || !amd64 || portable

package tsc

func reliable() bool  { return false }
func counter() uint64 { return 0 }
