package server

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/resp/internal/budget"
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
	c.ownNotices.Add(int64(len(b)))
	if !c.mu.dropped && c.closable() {
		c.notices.Add(int64(len(b)))
		c.srv.notices.Add(int64(len(b)))
	}
	return c.pushLocked(from, b, c.topicLocked(m, b, budget.Notice))
}

// closable reports whether c may be closed for want of memory. If not, its notices cannot pause the node. Any goroutine.
func (c *Conn) closable() bool {
	return !c.keep.Load() && !c.keepsReply.Load() && !c.Shared() && c.Class() != ClassReplica
}

// settleNotices lowers c's count to its queued pushes plus pending bytes of output. Any goroutine.
func (c *Conn) settleNotices(pending int) {
	if c.ownNotices.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var unsent int64
	if !c.mu.dropped {
		unsent = min(c.ownNotices.Load(), int64(pending+c.mu.bytes))
	}
	c.ownNotices.Store(unsent)
	unsent = min(unsent, c.notices.Load())
	c.srv.notices.Add(unsent - c.notices.Swap(unsent))
}

// settlePushes lowers unsentPushes to the size of the output, in which a partly sent chunk counts whole. It also updates keepsReply.
func (c *Conn) settlePushes() {
	if keeps := c.wantsWrite && c.hasKeptReply(); keeps != c.keepsReply.Load() {
		c.keepsReply.Store(keeps)
	}
	if n := c.unsentPushes.Load(); n > 0 {
		c.unsentPushes.Store(min(n, int64(c.Pending()+c.queueOff)))
	}
}

// UnsentNoticeBytes is the size of all unsent notices. Any goroutine.
func (s *Server) UnsentNoticeBytes() int64 { return s.notices.Load() }

// ShedNotices closes the connections with the most unsent notices or other pushes until the rest fit in limit, or in the hard
// output limit of one subscriber if that is higher. Any goroutine.
func (s *Server) ShedNotices(limit int64) {
	limit = max(limit, s.settings.Load().Output[ClassPubSub].Hard)
	var listeners []victim
	var total, left int64
	for _, c := range s.Conns() {
		if n := max(c.notices.Load(), c.unsentPushes.Load()+c.pushedBytes()); n > 0 && c.closable() {
			total += n
			if !c.Doomed() {
				listeners, left = append(listeners, victim{c, n}), left+n
			}
		}
	}
	// total counts a shared message for each of its listeners, so the limit must grow by the same factor.
	scaled := float64(limit)
	if once := s.budget.Pushed(); once > 0 && once < total {
		scaled *= float64(total) / float64(once)
	}
	slices.SortFunc(listeners, func(a, b victim) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, v := range listeners {
		if float64(left) <= scaled {
			return
		}
		left -= v.bytes
		s.Stats.Evicted.Inc()
		s.opts.Events(LimitHit{ID: v.c.id, Addr: v.c.addr, Class: v.c.Class(), Why: ErrEvicted, Bytes: v.bytes, Limit: limit})
		v.c.CloseAsync(ErrEvicted)
	}
}
