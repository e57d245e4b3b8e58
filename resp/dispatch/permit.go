package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// permit checks a call of a user who may not do everything, before it runs or is queued.
func (w *worker) permit(c *client, u *acl.User, cmd *command.Command, argv [][]byte) resp.Error {
	in, where := w.d.selection(c.sess.NextDB()), acl.TopLevel
	if c.sess.Any(session.Multi) {
		where = acl.InMulti
	}
	if cmd.Flags&command.Queued != 0 { // EXEC evaluates its conditions before a queued SELECT runs
		in.DB = c.sess.DB()
	}
	if why := w.checkACL(&c.sess, u, in, w.permissionFor(c, u, cmd, argv), argv, where); why != acl.Allowed {
		return calls.Denial(u, cmd, why)
	}
	if next := in.After(cmd, argv); next != in && where == acl.InMulti {
		c.sess.QueueSelect(next.DB)
	}
	return ""
}

// checkACL checks a request, a queued command or a script's call against the rules of u, and logs a refusal.
func (w *worker) checkACL(s *session.Session, u *acl.User, in command.Selection, cmd *command.Command, argv [][]byte, where acl.Context) acl.Reason {
	why, word := cmd.PermissionIn(in, u, argv, &w.refs)
	if why != acl.Allowed {
		object := cmd.LowerName()
		if word > 0 {
			object = string(argv[word])
		}
		if w.client.audit != nil && !w.waker.Rerunning() {
			w.client.auditImplicitLogin(cmd)
		}
		denial := acl.Denial{Reason: why, Context: where, Object: object, User: u.Name}
		w.client.denialLog(s).add(DeniedCall{Denial: denial, DB: in.DB, Cmd: cmd, Argv: argv})
	}
	return why
}

// DeniedCall is a call that a user's permissions have refused.
type DeniedCall struct {
	Denial acl.Denial
	DB     int
	Cmd    *command.Command
	Argv   [][]byte
}

// LogDenial adds a call of the client that another dispatcher has refused to ACL LOG and the audit log.
func (e *Entry) LogDenial(call DeniedCall) { e.c.denialLog(&e.c.sess).add(call) }

// DenialLog implements command.Host.
func (w *worker) DenialLog(ctx *command.Ctx) func(command.Denial) {
	log, db, where := w.client.denialLog(ctx.Sess), ctx.Sess.DB(), contextOf(ctx)
	return func(d command.Denial) {
		denial := acl.Denial{Reason: d.Reason, Context: where, Object: d.Object, User: d.User}
		log.add(DeniedCall{Denial: denial, DB: db, Cmd: d.Cmd, Argv: d.Argv})
	}
}

func contextOf(ctx *command.Ctx) acl.Context {
	switch {
	case ctx.InScript:
		return acl.InScript
	case ctx.Nested > 0:
		return acl.InMulti
	}
	return acl.TopLevel
}

// denialLog is the only path from a refused call to ACL LOG and the audit log. It has a copy of the state that the client's loop owns,
// so any goroutine may use it.
type denialLog struct {
	d      *Dispatcher
	sess   *session.Session
	client AuditedCall // zero if the client is not audited
}

func (c *client) denialLog(s *session.Session) denialLog {
	log := denialLog{d: c.d, sess: s}
	if c.audit != nil {
		log.client = c.audited(nil, nil)
	}
	return log
}

func (l denialLog) add(denied DeniedCall) {
	l.d.denied(l.sess, denied.Denial)
	if l.d.deniedCall != nil {
		l.d.deniedCall(denied)
	}
	if call := l.client; call.Sess != nil {
		call.User, call.DB, call.Cmd, call.Argv = denied.Denial.User, denied.DB, denied.Cmd, denied.Argv
		call.InScript = denied.Denial.Context == acl.InScript
		l.d.auditor.Denial(call, denied.Denial.Reason)
	}
}

// permitted checks a call without logging a refusal.
func permitted(c *client, call dbCall) bool {
	u := c.sess.User()
	if u == nil {
		return true
	}
	why, _ := call.cmd.PermissionIn(call.in, u, call.argv, new([]command.KeyRef))
	return why == acl.Allowed
}

// permitQueued checks a queued call again when EXEC runs it: the rules may have changed since.
func (w *worker) permitQueued(cmd *command.Command, argv [][]byte) resp.Error {
	sess := &w.client.sess
	u := sess.User()
	if u == nil || u.MayAll() {
		return ""
	}
	if why := w.checkACL(sess, u, w.ctx.Selection(), w.permissionFor(w.client, u, cmd, argv), argv, acl.InMulti); why != acl.Allowed {
		return resp.ErrNoPermChanged(queuedReasons[why])
	}
	return ""
}

var queuedReasons = map[acl.Reason]string{
	acl.DeniedDatabase: "no permission",
	acl.DeniedCommand:  "no permission to execute the command or subcommand",
	acl.DeniedKey:      "no permission to touch the specified keys",
	acl.DeniedChannel:  "no permission to access one of the channels used as arguments to the command",
}

// Enforce ends what a change of an account takes from its clients: their connections if it was deleted,
// and if they have subscriptions that are no longer allowed. The caller's own connection is closed
// after its reply. Any goroutine; c may be nil.
func (d *Dispatcher) Enforce(c *command.Ctx, change acl.Change) {
	if change.Old == nil || change.New != nil && !change.New.ListensLess(change.Old) {
		return
	}
	var self *client
	if c != nil {
		if f, ok := c.Conn.(face); ok {
			self = f.c.Context.(*client)
		}
	}
	d.each(func(other *client) {
		switch {
		case other.sess.Account() != change.Account || other.hook().IsLink():
		case change.New != nil:
			if other.subs.Load() != nil {
				other.conn.Do(func() { other.checkSubscriptions(change) })
			}
		case other == self:
			other.sess.Set(session.Closing)
			other.conn.CloseAfterReply()
		default:
			other.conn.CloseAsync(server.ErrClosedByServer)
		}
	})
}

// checkSubscriptions closes the connection if it has a subscription that the account may not have. On
// the client's loop.
func (c *client) checkSubscriptions(change acl.Change) {
	if c.sess.Account() != change.Account {
		return
	}
	subs := c.subs.Load()
	for _, k := range []channel.Kind{channel.Pattern, channel.Channel, channel.Shard} {
		for _, name := range subs.Names(k) {
			if !change.New.MayListen([]byte(name), k == channel.Pattern) {
				c.conn.Close(server.ErrClosedByServer)
				return
			}
		}
	}
}
