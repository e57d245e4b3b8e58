package server

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// A notice is a push that the eviction of a key causes. Unsent notices are counted separately, because evicting more keys to make
// room for them would cause more of them.

// noticeCount is the unsent notices of a connection or of the server, in bytes. Conn.mu guards the writes of a connection's.
type noticeCount struct {
	unsent  atomic.Int64 // rises with each push, and falls at the end of a round
	counted atomic.Int64 // their memory, as far as ClientBytes includes it
}

// PushNotice is PushMessage for a notice.
func (c *Conn) PushNotice(from *Loop, m Message) bool {
	c.mu.Lock()
	b := m.Form(c.mu.proto)
	if b == nil {
		c.mu.Unlock()
		return true
	}
	if !c.mu.dropped {
		c.notices.unsent.Add(int64(len(b)))
		c.loop.srv.notices.unsent.Add(int64(len(b)))
	}
	return c.pushLocked(from, b, true)
}

// settleNotices lowers c's count to its queued pushes plus pending bytes of output. Any goroutine.
func (c *Conn) settleNotices(pending int) {
	if c.notices.unsent.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var unsent int64
	if !c.mu.dropped {
		unsent = min(c.notices.unsent.Load(), int64(pending+c.mu.bytes))
	}
	memory := unsent
	if unsent > 0 && pending > 0 { // the unused capacity of the buffers grows with the notices too
		memory += max(c.outMem.Load()-int64(pending), 0) + c.pushCap.Load()
	}
	counted, total := min(memory, c.counted.Load()), &c.loop.srv.notices
	total.unsent.Add(unsent - c.notices.unsent.Swap(unsent))
	total.counted.Add(counted - c.notices.counted.Swap(counted))
}

// UnsentNoticeBytes is the size of all unsent notices. Any goroutine.
func (s *Server) UnsentNoticeBytes() int64 { return s.notices.unsent.Load() }

// ClientNoticeBytes is the part of ClientBytes that holds notices. Any goroutine.
func (s *Server) ClientNoticeBytes() int64 { return s.notices.counted.Load() }

// ShedNotices closes the connections with the most unsent notices until the rest fit in limit, or in the hard output limit of one
// subscriber if that is higher. The notices of a connection that may not be closed become ordinary output. Any goroutine.
func (s *Server) ShedNotices(limit int64) {
	type holder struct {
		c     *Conn
		bytes int64
	}
	limit = max(limit, s.settings.Load().Output[ClassPubSub].Hard)
	var holders []holder
	var total int64
	for _, c := range s.Conns() {
		if n := c.notices.unsent.Load(); n > 0 && !c.Doomed() {
			holders, total = append(holders, holder{c, n}), total+n
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, h := range holders {
		if total <= limit {
			return
		}
		if total -= h.bytes; h.c.keep.Load() {
			h.c.settleNotices(0)
			continue
		}
		s.Stats.Evicted.Inc()
		s.opts.Events(LimitHit{ID: h.c.id, Addr: h.c.addr, Class: h.c.Class(), Why: ErrEvicted, Bytes: h.bytes, Limit: limit})
		h.c.CloseAsync(ErrEvicted)
	}
}
