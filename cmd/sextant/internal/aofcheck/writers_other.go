//go:build !linux

package aofcheck

// hasWriter needs the leases of Linux.
func hasWriter(string) bool { return false }
