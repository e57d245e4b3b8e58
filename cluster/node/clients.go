package node

import (
	"math"

	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/conn"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// tracker forwards client-side caching to the dispatcher, which is built after the command table.
type tracker struct{ f *front }

func (t tracker) Track(c *command.Ctx, prefixes []string) { t.f.disp.Track(c, prefixes) }
func (t tracker) Untrack(c *command.Ctx)                  { t.f.disp.Untrack(c) }
func (t tracker) TrackedPrefixes(c *command.Ctx) []string { return t.f.disp.TrackedPrefixes(c) }

// clients implements conn.Clients over client and replication connections.
type clients struct{ f *front }

func (k clients) Each(f func(*conn.Info) bool) {
	now := nowMs()
	var links []repl.Conn
	k.f.eachLink(func(c *repl.Conn) { links = append(links, *c) })
	var info conn.Info
	more := true
	linksBelow := func(id int64) {
		for more && len(links) > 0 && links[0].Sess.ID < id {
			fillLink(&info, &links[0], now)
			links, more = links[1:], f(&info)
		}
	}
	k.f.disp.Each(func(s *session.Session, c *server.Conn) bool {
		linksBelow(s.ID)
		if !more {
			return false
		}
		fill(&info, s, c)
		more = f(&info)
		return more
	})
	linksBelow(math.MaxInt64)
}

func (k clients) Get(id int64, info *conn.Info) bool {
	s, c, ok := k.f.disp.Client(id)
	if ok {
		fill(info, s, c)
		return true
	}
	k.f.eachLink(func(c *repl.Conn) {
		if c.Sess.ID == id {
			fillLink(info, c, nowMs())
			ok = true
		}
	})
	return ok
}

// fillLink is fill for a replication connection.
func fillLink(info *conn.Info, c *repl.Conn, now int64) {
	*info = conn.Info{
		Sess: c.Sess, Addr: c.Addr, LocalAddr: c.LocalAddr, FD: -1,
		AgeSeconds: (now - c.CreatedMs) / 1000, IdleSeconds: max(0, now-c.LastMs) / 1000,
		QueuedBytes: c.UnsentBytes, TotalBytes: sessionBytes + c.UnsentBytes,
	}
	if c.UnsentBytes > 0 {
		info.QueuedReplies = 1
	}
}

// sessionBytes estimates the memory of a replication connection, excluding buffers.
const sessionBytes = 1024

func fill(info *conn.Info, s *session.Session, c *server.Conn) {
	b := c.Numbers()
	*info = conn.Info{
		Sess: s, Addr: c.Addr(), LocalAddr: c.LocalAddr(), FD: c.FD(),
		AgeSeconds: int64(b.Age.Seconds()), IdleSeconds: int64(b.Idle.Seconds()),
		QueryBytes: b.Qbuf, QueryFree: b.QbufFree,
		ReplyBufBytes: b.Obl, OutBytes: b.Obl, QueuedReplies: b.Oll, QueuedBytes: b.Omem,
		TotalBytes: c.Memory(),
		Closing:    s.Has(session.Closing),
		Endpoint:   c.Endpoint(), Link: c.Shared(), InProcess: c.Addr() == server.PipeAddr,
	}
	info.Channels, info.Patterns, info.ShardChannels = s.Subscriptions()
}

func (k clients) Kill(id int64) bool {
	_, c, ok := k.f.disp.Client(id)
	if ok {
		c.CloseAsync(server.ErrClosedByServer)
		return true
	}
	return k.f.dropLink(id)
}

func (k clients) Unblock(id int64, withError bool) bool {
	var err resp.Error
	if withError {
		err = resp.ErrUnblocked
	}
	return k.f.disp.Unblock(id, err)
}

func (k clients) Pause(untilMs int64, writesOnly bool) {
	mode := dispatch.PauseAll
	if writesOnly {
		mode = dispatch.PauseWrites
	}
	k.f.disp.Pause(mode, untilMs-nowMs())
}

func (k clients) Unpause() { k.f.disp.Unpause() }
func (k clients) Reset(c *command.Ctx) {
	c.DropWatches()
	k.f.disp.EndMonitor(c.Sess)
	k.f.disp.Unsubscribe(c)
	k.f.disp.Untrack(c)
}

// clientBytes is the memory of clients and of replicas' connections.
func (n *node) clientBytes() (normal, replicas int64) {
	normal = n.disp.Budget().ClientBytes() + n.channels.Bytes()
	n.repl.EachConn(func(c *repl.Conn) {
		if c.Sess.Has(session.Replica) {
			replicas += sessionBytes + c.UnsentBytes
		}
	})
	return normal, replicas
}
