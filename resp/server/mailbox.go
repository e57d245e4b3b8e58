package server

// mail is work from other goroutines: functions, which their senders bound, and connections that need attention (each at
// most twice: for pushes and for closing).
type mail struct {
	posts []func()
	opens []func() // adopt new connections; Interlude runs them too
	conns []*Conn

	replies int // how many of posts come from Conn.Reply
}

// Post runs f on the loop in its next round. Functions run in the order posted, and are dropped once the loop has ended. Any
// goroutine.
func (l *Loop) Post(f func()) { l.post(f) }

// post is like Post and reports whether f will run.
func (l *Loop) post(f func()) bool { return l.enqueueFunc(&l.mailbox.posts, f) }

// postOpen is like post, for a function that adopts a new connection.
func (l *Loop) postOpen(f func()) bool { return l.enqueueFunc(&l.mailbox.opens, f) }

// enqueueFunc appends f to a list of the mailbox, unless the loop has ended.
func (l *Loop) enqueueFunc(list *[]func(), f func()) bool {
	l.mailbox.Lock()
	open := !l.mailbox.closed
	if open {
		*list = append(*list, f)
	}
	l.mailbox.Unlock()
	l.poll.wake()
	return open
}

// wakeFor asks the loop to check c for pushes, an asynchronous close and stream input. Any goroutine.
func (l *Loop) wakeFor(c *Conn) {
	l.mailbox.Lock()
	if !l.mailbox.closed {
		l.mailbox.conns = append(l.mailbox.conns, c)
	}
	l.mailbox.Unlock()
	l.poll.wake()
}

func (l *Loop) drainMailbox() {
	l.mailbox.Lock()
	l.takeMailLocked()
	l.mailbox.Unlock()
	l.serveMail()
}

// takeMailLocked moves the mail to mailSpare. REQUIRES: l.mailbox.
func (l *Loop) takeMailLocked() {
	l.mailSpare, l.mailbox.mail = l.mailbox.mail, mail{posts: l.mailSpare.posts[:0], opens: l.mailSpare.opens[:0], conns: l.mailSpare.conns[:0]}
}

// serveMail works off mailSpare.
func (l *Loop) serveMail() {
	for i, f := range l.mailSpare.opens {
		l.mailSpare.opens[i] = nil
		f()
	}
	for i, f := range l.mailSpare.posts {
		l.mailSpare.posts[i] = nil
		f()
		l.noteCommand() // it may have resumed a request
	}
	for i, c := range l.mailSpare.conns {
		l.mailSpare.conns[i] = nil
		if !l.claim(c) || c.gone {
			continue
		}
		if why := c.asyncWhy.Load(); why != nil {
			c.Close(*why)
			continue
		}
		if s, ok := c.sock.(inward); ok {
			l.serveStream(c, s)
		}
		l.markDirty(c)
	}
}
