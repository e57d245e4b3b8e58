package server

import (
	"errors"
	"io"
	"math"
)

const (
	exemptOutput = 16 << 10 // output that class limits ignore, like Redis' fixed buffer, so that small replies always pass
	replyBlock   = 20 << 10 // unit for counting the rest: the allocation size of a Redis reply block
	idleScan     = 1000     // minimum number of connections checked for timeouts per tick
)

// checkInput closes c if its unexecuted input exceeds the limit, and reports whether it did.
func (l *Loop) checkInput(c *Conn, unexecuted int) (over bool) {
	set := l.srv.settings.Load()
	limit := int64(set.QueryBuffer)
	if c.unauth {
		limit = min(limit, int64(set.UnauthQuery))
	}
	if int64(unexecuted) > limit {
		l.limitHit(c, ErrQueryLimit, int64(unexecuted), limit)
		return true
	}
	return false
}

// ReplyLimit returns the amount of unsent output at which the connection is closed, or 0 if there is no limit. Any goroutine.
func (c *Conn) ReplyLimit() int {
	limit, _ := c.replyLimit(c.srv.settings.Load())
	return int(limit)
}

// replyLimit returns the lower of the class's hard limit and maxmemory-clients, and the reason for closing at it.
func (c *Conn) replyLimit(set *Settings) (limit int64, why error) {
	if c.shared && c.substitute == nil {
		return 0, nil
	}
	class := c.Class()
	if hard := set.Output[class].Hard; hard > 0 {
		limit, why = hardLimitBytes(hard)+1, ErrOutputLimit
	}
	if set.ClientMemory > 0 && class != ClassReplica && (c.shared || !c.keep.Load()) {
		// Client memory is counted after a round's writes, which send up to maxFlush.
		if evictAt := min(set.ClientMemory, math.MaxInt64-maxFlush) + maxFlush; limit == 0 || evictAt < limit {
			return evictAt, ErrEvicted
		}
	}
	return limit, why
}

// limitsReplies reports whether replyLimit can be non-zero for a class. It is cheap enough to call for every request.
func (s *Settings) limitsReplies(class Class) bool { return s.Output[class].Hard|s.ClientMemory != 0 }

// beginReply has the writer enforce the connection's limit until endReply.
func (c *Conn) beginReply() {
	switch limit := c.ReplyLimit(); {
	case limit == 0:
	case c.shared: // the earlier output belongs to other clients
		c.Out.Max = c.Out.Len() + min(limit, math.MaxInt-c.Out.Len())
	default:
		c.Out.Max = max(limit-(c.queueBytes-c.outSent), 1)
	}
}

// endReply closes the connection if the reply reached the limit, or replaces the reply of a shared one.
func (c *Conn) endReply() {
	full := c.Out.Full()
	c.Out.Max = 0
	if !full {
		return
	}
	if start := c.Out.Len() - int(c.position()-c.mark); c.substitute != nil && start >= 0 {
		c.Out.SetOverflowed(false)
		c.Out.Truncate(start)
		c.Out.Raw(c.substitute)
		return
	}
	set := c.loop.srv.settings.Load()
	reached, why := c.replyLimit(set)
	if errors.Is(why, ErrEvicted) {
		c.loop.srv.Stats.Evicted.Inc()
		c.loop.limitHit(c, ErrEvicted, reached, set.ClientMemory)
	} else {
		c.loop.limitHit(c, ErrOutputLimit, countedOutput(reached), set.Output[c.Class()].Hard)
	}
	// Free the reply now: many connections can reach their limit in one round.
	for _, piece := range c.Out.TakePieces() {
		c.loop.releaseChunk(replyChunk(piece))
	}
}

// checkOutput enforces the limits of c's class and reports whether c stays open. As in Redis, output counts even if the
// client could read it in this round.
func (l *Loop) checkOutput(c *Conn, set *Settings) bool {
	lim := &set.Output[c.Class()]
	if lim.Hard == 0 && lim.Soft == 0 || c.shared {
		return true
	}
	pending := countedOutput(int64(c.Pending()))
	if lim.Hard > 0 && pending >= lim.Hard {
		l.limitHit(c, ErrOutputLimit, pending, lim.Hard)
		return false
	}
	if lim.Soft == 0 || pending < lim.Soft {
		c.softSinceMs = 0
		return true
	}
	if c.softSinceMs == 0 {
		c.softSinceMs = l.monoMs()
		return true
	}
	if (l.monoMs()-c.softSinceMs)/1000 <= int64(lim.SoftSeconds) {
		return true
	}
	l.limitHit(c, ErrOutputLimit, pending, lim.Soft)
	return false
}

// countedOutput returns how much of the unsent output counts toward class limits.
func countedOutput(unsent int64) int64 {
	if unsent <= exemptOutput {
		return 0
	}
	return (unsent - exemptOutput + replyBlock - 1) / replyBlock * replyBlock
}

// hardLimitBytes returns the largest unsent output that stays below a hard limit.
func hardLimitBytes(limit int64) int64 {
	return exemptOutput + (min(limit, math.MaxInt32<<16)-1)/replyBlock*replyBlock
}

// checkTimeouts checks a share of the connections for timeouts and soft output limits. Each connection is checked about once
// a second, or more often if there are few.
func (l *Loop) checkTimeouts() {
	set := l.srv.settings.Load()
	total := l.all.len()
	n := min(total, max(idleScan, total/set.Hz))
	for range max(n, 1) {
		if l.scanAt >= total {
			l.scanAt = 0
			l.inputPeak.nextPass()
			l.outputPeak.nextPass()
		}
		if n == 0 {
			return
		}
		c := l.all.at(l.scanAt)
		l.scanAt++
		if c != nil && l.claim(c) {
			l.observeBuffers(c)
			l.checkConnTimeouts(c, set)
			l.release(c)
		}
	}
}

func (l *Loop) checkConnTimeouts(c *Conn, set *Settings) {
	if c.gone || c.closeWhy != nil {
		return
	}
	if c.Pending() > 0 && !l.checkOutput(c, set) {
		return
	}
	l.checkStall(c)
	l.checkHeaderTime(c)
	if c.lingers && c.Pending() == 0 && l.monoMs()-c.lastMs.Load() > lingerMs {
		c.Close(c.afterReply)
		return
	}
	if c.halfClose && !c.hasRequests() && c.heldTooLong() {
		c.Close(io.EOF)
		return
	}
	if c.halfClose && c.heldTooLong() && l.srv.nearlyFull() {
		l.limitHit(c, errLeftNearMaxClients, l.srv.open.Load(), int64(set.MaxClients))
		return
	}
	if set.UnauthTimeout > 0 && c.unauth && (l.Mono-c.createdAt)/1e6 > int64(set.UnauthTimeout)*1000 {
		l.limitHit(c, ErrUnauthTimeout, 0, int64(set.UnauthTimeout))
		return
	}
	if set.IdleTimeout > 0 && !c.noIdle && !c.owed && c.paused == 0 && c.waits == 0 && c.Class() == ClassNormal &&
		(l.monoMs()-c.lastMs.Load())/1000 > int64(set.IdleTimeout) {
		l.limitHit(c, ErrIdle, 0, int64(set.IdleTimeout))
	}
}

func (l *Loop) limitHit(c *Conn, why error, bytes, limit int64) {
	if c.closeWhy != nil || c.gone {
		return
	}
	l.srv.opts.Events(LimitHit{ID: c.id, Addr: c.addr, Class: c.Class(), Why: why, Bytes: bytes, Limit: limit})
	c.Close(why)
}
