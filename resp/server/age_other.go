//go:build !linux

package server

import "time"

// inputAge is always 0, because only Linux reports it.
func inputAge(int) time.Duration { return 0 }
