package server

import (
	"cmp"
	"slices"
)

// A notice is a push that the eviction of a key causes. One command can cause any number of them, so they are counted as they are
// pushed, and not only at the end of the round.

// PushNotice is PushMessage for a notice.
func (c *Conn) PushNotice(from *Loop, m Message) bool {
	c.mu.Lock()
	b := m.Form(c.mu.proto)
	if b == nil {
		c.mu.Unlock()
		return true
	}
	if !c.mu.dropped && c.closable() {
		c.notices.Add(int64(len(b)))
		c.loop.srv.notices.Add(int64(len(b)))
	}
	return c.pushLocked(from, b, true)
}

// closable reports whether c may be closed for want of memory. If not, its pushes are ordinary output, so that they cannot pause
// the node. Any goroutine.
func (c *Conn) closable() bool { return !c.keep.Load() && !c.Shared() && c.Class() != ClassReplica }

// settleNotices lowers c's count to its queued pushes plus pending bytes of output. Any goroutine.
func (c *Conn) settleNotices(pending int) {
	if c.notices.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var unsent int64
	if !c.mu.dropped {
		unsent = min(c.notices.Load(), int64(pending+c.mu.bytes))
	}
	c.loop.srv.notices.Add(unsent - c.notices.Swap(unsent))
}

// settlePushes lowers unsentPushes to the size of the output. A partly sent chunk still takes all its memory.
func (c *Conn) settlePushes() {
	if n := c.unsentPushes.Load(); n > 0 {
		c.unsentPushes.Store(min(n, int64(c.Pending()+c.queueOff)))
	}
}

// UnsentNoticeBytes is the size of all unsent notices. Any goroutine.
func (s *Server) UnsentNoticeBytes() int64 { return s.notices.Load() }

// ClientNoticeBytes is the part of ClientBytes that holds notices. Any goroutine.
//
// Deprecated: Notices are working memory, and need no account of their own.
func (s *Server) ClientNoticeBytes() int64 { return min(s.notices.Load(), s.ClientBytes()) }

// ShedNotices closes the connections with the most unsent notices or other pushes until the rest fit in limit, or in the hard
// output limit of one subscriber if that is higher. Any goroutine.
func (s *Server) ShedNotices(limit int64) {
	type holder struct {
		c     *Conn
		bytes int64
	}
	limit = max(limit, s.settings.Load().Output[ClassPubSub].Hard)
	var holders []holder
	var total int64
	for _, c := range s.Conns() {
		if n := max(c.notices.Load(), c.unsentPushes.Load()); n > 0 && !c.Doomed() {
			holders, total = append(holders, holder{c, n}), total+n
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, h := range holders {
		if total <= limit {
			return
		}
		total -= h.bytes
		s.Stats.Evicted.Inc()
		s.opts.Events(LimitHit{ID: h.c.id, Addr: h.c.addr, Class: h.c.Class(), Why: ErrEvicted, Bytes: h.bytes, Limit: limit})
		h.c.CloseAsync(ErrEvicted)
	}
}
