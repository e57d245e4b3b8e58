package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
)

const (
	errDatabase resp.Error = "Cannot create index on db != 0"
	errNested   resp.Error = "ERR In a cluster, a search command cannot be part of a script or of a transaction with other commands"

	maxCallBytes = 2 * ft.MaxRequestBytes // refused before it is copied
)

// call is one running command. Only gather uses it from several goroutines, which change nothing but the budget and the denial.
type call struct {
	caller
	s         *Service
	ctx       context.Context
	args      [][]byte
	out       *resp.Writer
	budget    budget
	denial    atomic.Pointer[command.Denial] // see deny
	logDenial func(command.Denial)           // set before finish
	dropping  *catalog.Index                 // the index whose documents the command has deleted, or nil
	spent     time.Duration                  // by a scatter that has failed; it counts toward the timeout

	// Set if the command runs in place, with all stripes held.
	host     *command.Ctx
	txn      *store.Txn
	replayed bool // it comes from the primary or the AOF
}

// handler runs a command on its own goroutine, unless inline answers it, or a scatter that plan has prepared. Both may be nil. The
// command runs in place if the caller cannot wait, or if it writes to the journal.
func (s *Service) handler(run func(*call) error, inline inlineAttempt, plan scatterPlan) func(*command.Ctx) {
	return func(host *command.Ctx) {
		c := &call{s: s, ctx: s.ctx, cmd: host.Cmd, argv: host.Argv, in: host.Selection(), out: host.Out, budget: budget{s: s}}
		c.replayed = host.Obeys()
		if !c.replayed {
			c.user = host.Sess.User()
		}
		size := 0
		for _, word := range c.argv {
			size += len(word) + 24
		}
		mayWait := host.Nested == 0 && !host.InScript && host.Conn != nil
		switch {
		case size > maxCallBytes && c.cmd.Flags&command.Admin == 0:
			host.Fail(resp.Errorf("ERR the request exceeds the limit of %d bytes", ft.MaxRequestBytes))
		case mayWait && s.cluster != nil && c.cmd.Name == shardCommand && isBrief(c.argv[1]):
			c.answerBrief(host.Txn, size)
		case mayWait && (s.cluster != nil || c.cmd.Flags&command.Write == 0):
			if !c.runInline(host, inline, size) {
				c.start(host, run, plan, size)
			}
		case s.cluster != nil && c.replayed:
			s.skipReplayed(c.cmd.FullName(), c.argv[1:])
			host.Out.OK()
		case s.cluster != nil && isSeriesQuery(c.cmd):
			host.Fail(errNestedSeries)
		case s.cluster != nil:
			host.Fail(errNested)
		default:
			c.host, c.txn, c.logDenial = host, host.Txn, host.Host.DenialLog(host)
			if refusal := c.finish(run); refusal != "" {
				host.Fail(refusal)
			}
		}
	}
}

// parkedCall is a call whose client waits for the reply.
type parkedCall struct {
	*call
	run    func(*call) error
	ticket command.Ticket
	cancel context.CancelFunc // ends call.ctx
	addr   string             // of the client
	began  time.Time
}

func (c *call) start(host *command.Ctx, run func(*call) error, plan scatterPlan, size int) {
	c.argv, c.out = cloneWords(host.Argv), resp.NewWriter(nil, host.Out.Proto)
	c.args = c.argv[1:]
	c.out.Chunk = func() []byte { return make([]byte, 0, resp.ChunkBytes+resp.ChunkBytes/8) }
	if c.s.cluster != nil && c.cmd.Dist.Place == dist.SharedState {
		run = afterApproval(c.s.cluster.Approval(host), run)
	}
	c.logDenial = host.Host.DenialLog(host)
	p := &parkedCall{call: c, run: run, addr: host.Conn.Addr(), began: time.Now()}
	c.ctx, p.cancel = context.WithCancel(c.ctx)
	p.ticket = host.Park(command.Park{Gone: p.cancel, Bytes: int64(size)})
	mayScatter := plan != nil && c.s.cluster != nil && size <= maxInlineRequestBytes
	if !mayScatter || !p.scatter(plan, host.Conn.LoopIndex()) {
		p.leaveLoop()
	}
}

// cloneWords copies the words into one allocation.
func cloneWords(words [][]byte) [][]byte {
	rest, own := bytes.Join(words, nil), make([][]byte, len(words))
	for i, word := range words {
		own[i], rest = rest[:len(word):len(word)], rest[len(word):]
	}
	return own
}

// leaveLoop runs the command from its beginning on a goroutine.
func (p *parkedCall) leaveLoop() {
	p.s.runners.run(func() {
		if refusal := p.finish(p.run); refusal != "" {
			p.out.Error(refusal)
		}
		p.deliver()
	})
}

// deliver passes the reply to the client, and ends the call.
func (p *parkedCall) deliver() {
	defer p.cancel()
	p.holdReply()
	if p.cmd.Name != shardCommand {
		p.s.deps.Finished(p.argv, p.addr, time.Since(p.began))
	}
	if !p.ticket.Finish(func(w *resp.Writer) { w.Take(p.out); p.budget.release() }) {
		p.budget.release()
	}
}

// holdReply counts a large reply until its event loop takes it. The loop drops it without a signal if the client has just left.
func (c *call) holdReply() {
	if n := int64(c.out.Len()); n > smallQueryBytes {
		c.budget.add(n)
		time.AfterFunc(time.Second, c.budget.release)
	}
}

// afterApproval precedes the whole command with the approval, because DD deletes documents before it changes the catalog.
func afterApproval(approve func(context.Context) resp.Error, run func(*call) error) func(*call) error {
	return func(c *call) error {
		if refusal := approve(c.ctx); refusal != "" {
			return refusal
		}
		return run(c)
	}
}

// finish runs the command. It leaves no reply if it returns an error.
func (c *call) finish(run func(*call) error) resp.Error {
	defer c.budget.release()
	c.args = c.argv[1:]
	mark := c.out.Len()
	err := run(c)
	for errors.Is(err, errRedefined) && c.cmd.Name != shardCommand && c.txn == nil && c.ctx.Err() == nil {
		c.budget.release()
		err = run(c)
	}
	if err == nil && c.cmd.Flags&command.ReadOnly != 0 && c.s.deps.Partial() { // it may have waited for that script's stripes
		err = resp.ErrBusyScript
	}
	if err == nil {
		return ""
	}
	c.out.Truncate(mark)
	if denial := c.denial.Load(); denial != nil {
		c.logDenial(*denial)
	}
	refusal, ok := errors.AsType[resp.Error](err)
	switch {
	case c.s.ctx.Err() != nil:
		return "TRYAGAIN The node is shutting down"
	case ok:
		return refusal
	case errors.Is(err, context.DeadlineExceeded):
		return ft.ErrTimeout
	}
	return resp.Errorf("ERR %v", err)
}

// limit sets a deadline until end is called.
func (c *call) limit(timeout time.Duration) (end func()) {
	outer := c.ctx
	ctx, cancel := context.WithTimeout(outer, c.s.timeout(timeout)-c.spent)
	c.ctx = ctx
	return func() { cancel(); c.ctx = outer }
}

// timeout returns the limit of a command with the given TIMEOUT. 0 selects the default, which outlasts a failover.
func (s *Service) timeout(wanted time.Duration) time.Duration {
	if wanted == 0 && s.cluster != nil {
		wanted = max(s.cluster.RetryFor(), defaultTimeout)
	}
	return min(cmp.Or(wanted, defaultTimeout), maxTimeout)
}

// find returns an index if the user may read all the keys that it can contain.
func (c *call) find(name []byte, missing resp.Error) (*catalog.Index, error) {
	def := c.s.catalog().Find(string(name))
	if def == nil || c.in.DB != 0 {
		return nil, cmp.Or(missing, resp.Errorf("%.256s: no such index", name))
	}
	if err := c.require(def.Prefixes, acl.Read); err != nil {
		return nil, err
	}
	return def, nil
}

// interceptTransaction runs an endpoint client's transaction of only search commands and label queries in sequence. Some clients wrap every pipeline
// in MULTI.
func interceptTransaction(u *endpoint.Unit) endpoint.Handler {
	for _, queued := range u.Commands {
		if queued.Cmd.Group != command.Search && !isSeriesQuery(queued.Cmd) {
			return nil
		}
	}
	if len(u.Commands) == 0 || len(u.Watches) > 0 {
		return nil
	}
	return func(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
		out.Array(len(u.Commands))
		for _, queued := range u.Commands {
			out.Raw(c.RunAlone(ctx, queued))
		}
		return nil
	}
}
