package admin

import (
	"strings"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/value"
)

func dbsize(c *command.Ctx) { c.Out.Int(c.Txn.VisibleKeys()) }

// flushMode reads the word behind FLUSHALL and FLUSHDB.
func (f *family) flushMode(c *command.Ctx) (lazy, ok bool) {
	switch {
	case len(c.Argv) == 1:
		return f.LazyFlush(), true
	case len(c.Argv) == 2 && command.Is(c.Argv[1], "ASYNC"):
		return true, true
	case len(c.Argv) == 2 && command.Is(c.Argv[1], "SYNC"):
		return false, true
	}
	c.Fail(resp.ErrSyntax)
	return false, false
}

// flushed frees what was detached, unless that is left to housekeeping, and then calls reply. A replica always leaves it, so that its
// acknowledgements do not wait. The call is always propagated: a replica may hold keys that this node has not.
func flushed(c *command.Ctx, lazy bool, reply func(*command.Ctx)) {
	c.Propagate()
	switch {
	case lazy || c.Sess.Any(session.Primary):
		reply(c)
	case c.Nested > 0:
		c.Txn.ReclaimNow()
		reply(c)
	default:
		c.RunJob(&flushJob{reply: reply}, command.JobOptions{})
	}
}

func replyOK(c *command.Ctx) { c.Out.OK() }

func (f *family) flushAll(c *command.Ctx) {
	lazy, ok := f.flushMode(c)
	if !ok {
		return
	}
	save := f.Saver.Flushed() // first, because the flush can let a running save finish
	c.Txn.FlushAll()
	if f.Flushed != nil {
		f.Flushed()
	}
	reply := replyOK
	if save {
		reply = f.saveEmpty()
	}
	flushed(c, lazy, reply)
}

// saveEmpty starts the save after FLUSHALL, which must happen even if the client leaves. It returns the reply, which waits for the save
// so that a restart cannot bring the old data back.
func (f *family) saveEmpty() (reply func(*command.Ctx)) {
	var mu sync.Mutex
	var result *resp.Error      // guarded by mu; nil until the save has ended
	var waiter func(resp.Error) // guarded by mu
	f.Saver.SaveEmpty(func(err resp.Error) {
		mu.Lock()
		result = &err
		done := waiter
		mu.Unlock()
		if done != nil {
			done(err)
		}
	})
	return func(c *command.Ctx) {
		if c.Nested > 0 || c.Conn == nil {
			c.Out.OK()
			return
		}
		wait(c, func(done func(resp.Error)) {
			mu.Lock()
			waiter = done
			err := result
			mu.Unlock()
			if err != nil {
				done(*err)
			}
		})
	}
}

func (f *family) flushDB(c *command.Ctx) {
	lazy, ok := f.flushMode(c)
	if !ok {
		return
	}
	c.Txn.FlushDB(c.Txn.DB())
	if f.Flushed != nil && c.Txn.DB() == 0 {
		f.Flushed()
	}
	flushed(c, lazy, replyOK)
}

// dbIndex reads a number that Redis keeps in 32 bits.
func dbIndex(word []byte) (int, bool) {
	n, ok := value.ParseInt(word)
	return int(n), ok && n == int64(int32(n))
}

func (f *family) swapDB(c *command.Ctx) {
	oneShard := c.Sess.Endpoint() && f.SingleShard != nil && f.SingleShard()
	if f.ClusterMode && !oneShard && !c.Propagated() {
		c.Fail(resp.ErrSwapDBInCluster)
		return
	}
	a, ok1 := dbIndex(c.Argv[1])
	b, ok2 := dbIndex(c.Argv[2])
	n := c.Txn.Store().Databases()
	switch {
	case !ok1:
		c.Fail(resp.ErrInvalidFirstDBIndex)
	case !ok2:
		c.Fail(resp.ErrInvalidSecondDBIndex)
	case a < 0 || a >= n || b < 0 || b >= n:
		c.Fail(resp.ErrDBIndexOutOfRange)
	default:
		if a != b {
			c.Txn.SwapDB(a, b)
		}
		c.Propagate()
		c.Out.OK()
	}
}

func (f *family) time(c *command.Ctx) {
	now := f.NowMicros()
	if c.InScript {
		now = c.Standing.Ask(c.Txn.Now(), now)
	}
	c.Out.Array(2)
	c.Out.BulkInt(now / 1e6)
	c.Out.BulkInt(now % 1e6)
}

func (f *family) info(c *command.Ctx) {
	sections := make([]string, len(c.Argv)-1)
	for i, word := range c.Argv[1:] {
		sections[i] = string(word)
	}
	present := func(info []byte) []byte { return info }
	if c.Sess.Endpoint() && f.EndpointInfo != nil {
		present = f.EndpointInfo
	}
	if c.Nested == 0 && f.Stats.Measures(sections...) {
		answer := func(w *resp.Writer) { w.Verbatim("txt", string(present(f.Stats.Info(sections...)))) }
		t := c.Park(command.Park{TimedOut: answer})
		f.Stats.Measure(func() { t.Finish(answer) }, sections...)
		return
	}
	c.Scratch = present(f.Stats.AppendInfo(c.Scratch[:0], sections...))
	if c.Out.Proto < resp.RESP3 {
		c.Out.Bulk(c.Scratch) // the same reply as Verbatim, without a copy
		return
	}
	c.Out.Verbatim("txt", string(c.Scratch))
}

// wait parks the client until done is called: "" answers OK. Inside EXEC or a script there is
// nobody to park, so the call is refused.
func wait(c *command.Ctx, start func(done func(resp.Error))) {
	if c.Nested > 0 {
		c.Fail(resp.ErrNotInMulti)
		return
	}
	t := c.Park(command.Park{TimedOut: func(w *resp.Writer) { w.Error(resp.ErrUnblocked) }})
	start(func(err resp.Error) {
		t.Finish(func(w *resp.Writer) {
			if err != "" {
				w.Error(err)
			} else {
				w.OK()
			}
		})
	})
}

func (f *family) save(c *command.Ctx) { wait(c, f.Saver.Save) }

func (f *family) rewriteAOF(c *command.Ctx) {
	// Inside EXEC it comes after: the commands before it are not in the stream yet.
	switch scheduled, err := f.Saver.RewriteAOF(c.Nested > 0); {
	case err != "":
		c.Fail(err)
	case scheduled:
		c.Out.Simple("Background append only file rewriting scheduled")
	default:
		c.Out.Simple("Background append only file rewriting started")
	}
}

func (f *family) bgsave(c *command.Ctx) {
	schedule := false
	switch {
	case len(c.Argv) == 1:
	case len(c.Argv) == 2 && command.Is(c.Argv[1], "SCHEDULE"):
		schedule = true
	case len(c.Argv) == 2 && command.Is(c.Argv[1], "CANCEL"):
		f.cancelSave(c)
		return
	default:
		c.Fail(resp.ErrSyntax)
		return
	}
	switch scheduled, err := f.Saver.BGSave(schedule); {
	case err != "":
		c.Fail(err)
	case scheduled:
		c.Out.Simple("Background saving scheduled")
	default:
		c.Out.Simple("Background saving started")
	}
}

func (f *family) cancelSave(c *command.Ctx) {
	switch running, scheduled := f.Saver.CancelBGSave(); {
	case running:
		c.Out.Simple("Background saving cancelled")
	case scheduled:
		c.Out.Simple("Scheduled background saving cancelled")
	default:
		c.Fail(ErrNothingToCancel)
	}
}

func (f *family) shutdown(c *command.Ctx) {
	var o ShutdownOptions
	var save, noSave, abort bool
	for _, word := range c.Argv[1:] {
		switch {
		case command.Is(word, "SAVE"):
			save, o.Save = true, SaveAlways
		case command.Is(word, "NOSAVE"):
			noSave, o.Save = true, SaveNever
		case command.Is(word, "NOW"):
			o.Now = true
		case command.Is(word, "FORCE"):
			o.Force = true
		case command.Is(word, "SAFE"):
			o.Safe = true
		case command.Is(word, "FAILOVER"):
			o.Failover = true
		case command.Is(word, "ABORT"):
			abort = true
		default:
			c.Fail(resp.ErrSyntax)
			return
		}
	}
	switch {
	case save && noSave || abort && o != (ShutdownOptions{}):
		c.Fail(resp.ErrSyntax)
	case abort && f.Shutdown.Abort():
		c.Out.OK()
	case abort:
		c.Fail(resp.ErrNoShutdown)
	default:
		if running, busy := c.Host.SlowScript(); busy && o.Save != SaveNever { // what it has done so far would be saved by half
			c.Fail(running.BusyError())
			return
		}
		wait(c, func(failed func(resp.Error)) { f.Shutdown.Begin(o, failed) })
	}
}

// art is a sextant, seen from the side.
const art = `
            /\
           /  \
          / .- \
         /  |   \        "To find out where you are,
        /   o    \        look at the stars."
       /   /      \
      /   /   *    \
     (___/__________)
       '.|.|.|.|.|.'
`

func (f *family) lolwut(c *command.Ctx) {
	if len(c.Argv) > 2 && command.Is(c.Argv[1], "VERSION") {
		if _, ok := c.Int(2); !ok {
			return
		}
	}
	c.Out.Verbatim("txt", art+"\nRedis ver. "+f.Version+"\n")
}

// local reports whether the caller sits on this host: the unix socket or a loopback address.
func local(c *command.Ctx) bool {
	if c.Sess.Has(session.Unix) || c.Conn == nil {
		return true
	}
	addr := c.Conn.Addr()
	return strings.HasPrefix(addr, "127.") || strings.HasPrefix(addr, "[::1]") || strings.HasPrefix(addr, "::1")
}

// permitted answers the error when command may not be used by this caller.
func permitted(c *command.Ctx, p Permission, command, directive string) bool {
	if p == PermitYes || p == PermitLocal && local(c) {
		return true
	}
	c.Fail(resp.ErrNotLocal(command, directive))
	return false
}
