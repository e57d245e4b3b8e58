//go:build !linux

package wire

import (
	"errors"
	"net"
)

// Socket exists only on Linux. Own returns none here, so its methods are never called.
type Socket struct{ net.Conn }

// Own returns conn and nil.
func Own(conn net.Conn) (net.Conn, *Socket) { return conn, nil }

func (*Socket) Control(func(uintptr)) error  { return errors.ErrUnsupported }
func (*Socket) TryRead([]byte) (int, error)  { return 0, errors.ErrUnsupported }
func (*Socket) TryWrite([]byte) (int, error) { return 0, errors.ErrUnsupported }
func (*Socket) AwaitInput() error            { return errors.ErrUnsupported }
func (*Socket) Mute(bool)                    {}
func (*Socket) MayKeepThread(bool)           {}
func (*Socket) KeptThread() bool             { return false }
