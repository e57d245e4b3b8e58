//go:build !linux || !amd64

package fastclock

const hasCounter = false

func cycles() uint64 { return 0 }
