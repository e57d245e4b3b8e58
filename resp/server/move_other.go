//go:build !linux || portable

package server

import (
	"errors"
	"time"
)

// socketsMove is false because the goroutines of a stream are bound to its loop. There is no balancer, so the rest is never called.
const socketsMove = false

func (*Conn) socketMovable() bool  { return false }
func (*poller) attach(*Conn) error { return errors.ErrUnsupported }
func (*poller) abandon(*Conn)      {}
func (*poller) sweep()             {}
func (*poller) stopTicks()         {}
func processCPU() time.Duration    { return 0 }
