package server

import (
	"bytes"
	"time"
)

// This file limits the connections, by maxclients and by the free descriptors.
//
// A replica connects to the client port, so a full server could never regain one. A few connections are therefore accepted beyond
// the limits. Such a connection is rejected unless its first request is REPLCONF, and is closed unless it becomes a replica.

const (
	maxOverflow       = 8
	overflowClaimTime = 500 * time.Millisecond // until its first request
	overflowLoginTime = 30 * time.Second       // until it is a replica
)

// admission says how a connection was accepted. Owned by the connection's loop.
type admission struct {
	endpoint  bool
	trusted   bool // its peer is one of Options.TrustedProxies
	overflow  bool // it is beyond the limits
	unclaimed bool // it is beyond the limits, and has not sent REPLCONF
}

// admit counts a new connection, or reports that the caller must reject it. fd is 0 if it is unknown.
func (s *Server) admit(addr string, fd int, endpoint bool) (how admission, ok bool) {
	limit, open := int64(s.settings.Load().MaxClients), s.open.Add(1)
	how.endpoint, how.trusted = endpoint, endpoint && s.trusts(addr)
	s.Stats.Accepted.Inc()
	if limit > 0 && open > limit || s.inReserve(fd) {
		s.open.Add(-1)
		how.overflow, how.unclaimed = true, true
		if s.overflow.Add(1) > maxOverflow || endpoint || s.opts.SpareFiles == nil {
			s.release(how)
			s.countRejected(addr)
			return how, false
		}
	}
	s.Stats.Connected.Add(1)
	return how, true
}

// unadmit forgets a connection that was admitted and never adopted.
func (s *Server) unadmit(how admission) {
	s.release(how)
	s.Stats.Connected.Add(-1)
}

func (s *Server) release(how admission) {
	if how.overflow {
		s.overflow.Add(-1)
	} else {
		s.open.Add(-1)
	}
}

// setAdmission must follow setTLS.
func (c *Conn) setAdmission(how admission) {
	c.admission = how
	c.setEndpoint(how.endpoint)
	switch {
	case how.trusted && !c.tls: // with TLS, the header has preceded the handshake
		c.header, c.unauth = headerAccepted, true // unauth keeps its input from the Foreseer
	case how.endpoint:
		c.header = headerRefused
	}
}

// claimsOverflow judges the first request of a connection beyond the limits.
func (c *Conn) claimsOverflow(argv [][]byte) bool {
	if len(argv) == 0 || !bytes.EqualFold(argv[0], []byte("REPLCONF")) {
		c.reject()
		return false
	}
	c.admission.unclaimed = false
	return true
}

// watchOverflow starts the time limits of a connection beyond the limits.
func (l *Loop) watchOverflow(c *Conn) {
	if !c.admission.overflow {
		return
	}
	time.AfterFunc(overflowClaimTime, func() {
		l.postOpen(func() {
			if c.admission.unclaimed {
				c.reject()
			} else {
				time.AfterFunc(overflowLoginTime, func() { l.postOpen(c.rejectUnlessReplica) })
			}
		})
	})
}

func (c *Conn) rejectUnlessReplica() {
	if c.Class() != ClassReplica {
		c.reject()
	}
}

func (c *Conn) reject() {
	if c.gone || c.afterReply != nil {
		return
	}
	s := c.loop.srv
	s.countRejected(c.addr)
	c.Write(s.rejection())
	c.CloseAfterReply()
}

func (s *Server) countRejected(addr string) {
	s.Stats.Rejected.Inc()
	s.opts.Events(ConnRejected{Addr: addr, Reason: s.settings.Load().MaxClientsText})
}

// rejection is the reply to a client for which there is no room.
func (s *Server) rejection() []byte {
	return []byte("-" + string(s.settings.Load().MaxClientsText) + "\r\n")
}
