package server

import "slices"

// A reply that waits for a replica becomes due on the goroutine that reads the acknowledgement, unless a loop reads it; see Input. At
// light load the reply's loop is asleep, and waking it costs more than sending the reply. That goroutine therefore takes the loop's
// place for a moment. It runs no command and no handler hook there, so it cannot block.

// maxInPlace bounds the connections that another goroutine serves for a loop, because the loop cannot start a round meanwhile.
const maxInPlace = 16

// SendReplies calls f, and then sends the replies that Release and Conn.Reply have made due, in place of each loop that sleeps.
// Those loops are not woken during f, so f must be brief. The caller must hold no lock. Any goroutine but a loop's.
func (s *Server) SendReplies(f func()) {
	s.senders.Add(1)
	f()
	s.senders.Add(-1)
	for _, l := range s.loops {
		if l.repliesDue.Load() && l.repliesDue.Swap(false) && !l.replyInPlace() {
			l.poll.wake()
		}
	}
}

// Reply is Do for a function that only writes a reply and resumes the connection. It must not block or run a command.
func (c *Conn) Reply(f func()) {
	l, post, pushes := c.preparePost(func() { c.DoNow(f) })
	if pushes { // they must follow Handler.BeforeWrite, which only the loop calls
		l.Post(post)
		return
	}
	l.mailbox.Lock()
	if !l.mailbox.closed {
		l.mailbox.posts = append(l.mailbox.posts, post)
		l.mailbox.replies++
	}
	l.mailbox.Unlock()
	l.wakeForReplies()
}

// wakeForReplies wakes the loop, unless a running SendReplies will look at it. Any goroutine.
func (l *Loop) wakeForReplies() {
	if s := l.srv; s.senders.Load() > 0 {
		l.repliesDue.Store(true)
		if s.senders.Load() > 0 {
			return
		}
	}
	l.poll.wake()
}

// replyInPlace sends the due replies of a sleeping loop. It reports false if the loop still needs a round.
func (l *Loop) replyInPlace() bool {
	if !l.running.TryLock() {
		return false
	}
	defer l.running.Unlock()
	if !l.sleeps || l.stopping || len(l.holding) > maxInPlace || !l.takeReplies() {
		return false
	}
	l.NowMs, l.Mono = l.srv.opts.Clock()
	replied := l.mailSpare.replies > 0
	l.serveMail()
	l.releaseHolds()
	if replied && len(l.holding)+len(l.unwritten.replies) > 0 { // a new hold may depend on Handler.BeforeWrite
		return false
	}
	// A push must follow Handler.BeforeWrite, and a function given to OnDrained may do anything.
	if slices.ContainsFunc(l.dirty, func(c *Conn) bool { return c.hasPush.Load() || c.drained != nil }) {
		return false
	}
	l.flushDirty()
	l.srv.budget.Admit()
	l.flushStats()
	return !l.hasWork()
}

// takeReplies moves the mail to mailSpare if it consists of a few calls of Conn.Reply, or is empty.
func (l *Loop) takeReplies() bool {
	m := &l.mailbox
	m.Lock()
	defer m.Unlock()
	if m.replies > maxInPlace || len(m.posts)+len(m.opens)+len(m.conns) > m.replies {
		return false
	}
	l.takeMailLocked()
	return true
}
