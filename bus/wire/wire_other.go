//go:build !linux

package wire

import "net"

// Conn is for Linux; see there.
type Conn struct{ net.Conn }

// New returns nil.
func New(net.Conn) *Conn { return nil }
