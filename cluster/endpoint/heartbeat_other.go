//go:build !linux

package endpoint

import "time"

// The portable network path does not expose descriptors, so its links have only the default TCP keepalive.

func startHeartbeat(int, time.Duration)    {}
func peerIsSilent(int, time.Duration) bool { return false }
