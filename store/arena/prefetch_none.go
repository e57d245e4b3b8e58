//go:build !(amd64 || arm64) || race

package arena

func Prefetch(uintptr) {}

func prefetchAll([]uintptr) {}
