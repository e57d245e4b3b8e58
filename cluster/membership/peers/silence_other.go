//go:build !linux

package peers

import "time"

// Silence is always 0, because only Linux reports it.
func Silence(int) time.Duration { return 0 }
