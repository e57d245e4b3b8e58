package server

import (
	"io"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

const inDoubt, readInDoubt = "-" + string(resp.ErrInDoubt) + "\r\n", "-" + string(resp.ErrReadInDoubt) + "\r\n"

// serveHeld serves commands whose argument is the offset that their reply needs.
func serveHeld(t *testing.T) *Server {
	h := newToy()
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		name := string(argv[0])
		switch name {
		case "WRITE", "READ":
			c.Out.Simple(name)
		case "PUSHING":
			c.Out.Proto = resp.RESP3
			c.Out.RawString(">1\r\n+push\r\n+reply\r\n")
		case "SILENT":
		case "LINK":
			c.CloseOnDoubt()
		default:
			return false
		}
		off, _ := strconv.ParseInt(string(argv[1]), 10, 64)
		c.HoldUntil(off, name == "READ")
		return true
	}
	return serve(t, h, nil)
}

func TestHoldPolicy(t *testing.T) {
	for policy, read := range map[HoldPolicy]string{FailHeld: readInDoubt, FailHeldWrites: "+READ\r\n"} {
		s := serveHeld(t)
		c := dial(t, s)
		c.send("PING\r\nWRITE 2\r\nREAD 1\r\nSILENT 3\r\nPING\r\nREAD 3\r\nPUSHING 4\r\n")
		c.expect("+PONG\r\n")
		s.Release(1)
		s.SetHoldPolicy(policy)
		c.expect(inDoubt + "+READ\r\n+PONG\r\n" + read + ">1\r\n+push\r\n" + inDoubt)

		c.send("READ 4\r\nWRITE 5\r\n")
		c.expect(read + inDoubt)
		require.EqualValues(t, 3, s.Stats.InDoubt.Load())

		s.SetHoldPolicy(AwaitRelease)
		c.send("WRITE 6\r\n")
		c.expectQuiet()
		s.Release(6)
		c.expect("+WRITE\r\n")
	}
}

func TestCloseOnDoubtClosesOnlyForAReplyThatFails(t *testing.T) {
	s := serveHeld(t)
	s.SetHoldPolicy(FailHeldWrites)
	c := dial(t, s)
	c.send("LINK 0\r\nREAD 1\r\n")
	c.expect("+READ\r\n")
	c.send("WRITE 1\r\n")
	rest, err := io.ReadAll(c.r)
	require.NoError(t, err)
	require.Empty(t, rest)
}

// slowLog is a WriteLog that has written what the test says.
type slowLog struct{ written atomic.Int64 }

func (s *slowLog) Written() (int64, resp.Error) { return s.written.Load(), "" }

func TestFailedRepliesDoNotReleaseAnUnwrittenOne(t *testing.T) {
	var log slowLog
	h := newToy()
	h.onCmd = func(c *Conn, argv [][]byte) bool {
		c.Out.OK()
		if string(argv[0]) == "UNWRITTEN" {
			c.Wrote()
		} else {
			c.HoldUntil(1, false)
		}
		return true
	}
	h.onWrite = func(l *Loop) { l.HoldWriteReplies(&log, 1) }
	s := serve(t, h, nil)
	s.SetHoldPolicy(FailHeld)
	c := dial(t, s)
	c.send("UNCOMMITTED\r\nUNWRITTEN\r\nUNCOMMITTED\r\n")
	c.expect(inDoubt)
	c.expectQuiet()
	log.written.Store(1)
	s.LogChanged()
	c.expect("+OK\r\n" + inDoubt)
}
