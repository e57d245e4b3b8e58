package dispatch

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// This file decides which node reports a call to the audit log, and reports each call once. The node that holds the client's
// connection does. An owner reports only denials and the calls of scripts, which the entry node cannot see.

// Auditor is the audit log. Any goroutine may call it.
type Auditor interface {
	// IsMember reports whether u has logged in by its identity as a member of the cluster.
	IsMember(u *acl.User) bool
	// Watches reports whether all commands of a user are recorded. The result must not change.
	Watches(user string) bool
	// Administers reports whether some calls of cmd are recorded for every user. The result must not change.
	Administers(cmd *command.Command) bool
	// Login records a login. refusal is "" if it succeeded. If Options.CertUser has found no user for a certificate, c.User is "", and
	// the Auditor must decide whether the certificate of c.Conn asks for one.
	Login(c AuditedCall, method, refusal string)
	// Denial records a call that the user's permissions refuse.
	Denial(c AuditedCall, why acl.Reason)
	// Call records a call that is about to run. It returns nil, or a function that records the outcome.
	Call(c AuditedCall) (finish func(outcome string))
}

// AuditedCall is a client and its call. It is valid until the Auditor returns.
type AuditedCall struct {
	Sess *session.Session
	Conn *server.Conn // nil in a cross-shard transaction
	User string
	Addr string
	// Link says that Conn is a link, so that User and Addr are what its sender states.
	Link bool
	// LinkUser has opened the link. It is "" for a member.
	LinkUser string

	DB       int
	Cmd      *command.Command // nil for a login
	Argv     [][]byte         // not redacted
	InScript bool
}

// The outcomes that are not the code of an error reply.
const (
	outcomeOK      = "ok"
	outcomeAborted = "aborted" // a watched key has changed
	outcomeUnknown = "unknown" // the connection ended before the reply
)

// clientAudit is the audit state of a client, which has none if the log is off. Owned by the client's loop.
type clientAudit struct {
	conn        *server.Conn // immutable; nil for an Executor
	administers []bool       // immutable; by command ID

	classified *acl.Account // the account that member and watched describe
	member     bool
	watched    bool
	linkUser   string
	caller     string // the user of an Executor's scripts

	loggedIn  *acl.Account        // the last account whose login needs no further record; nil unless it is classified
	certified *acl.Account        // the account of the client's certificate
	refusal   *certificateRefusal // nil unless one waits for its record

	reported bool         // the current request has been reported, but may run again
	yielded  bool         // the event loop passes the current request again
	current  *auditResult // of the current request, if it runs on this node
	open     []*auditResult
}

// auditResult is a reported call whose outcome is still to be recorded.
type auditResult struct{ finish func(outcome string) }

func administrative(table *command.Table, auditor Auditor) []bool {
	is := make([]bool, table.Len())
	for _, cmd := range table.All() {
		is[cmd.ID()] = auditor.Administers(cmd)
	}
	return is
}

func (d *Dispatcher) newClientAudit(conn *server.Conn) *clientAudit {
	if d.auditor == nil {
		return nil
	}
	return &clientAudit{conn: conn, administers: d.administers}
}

// mayConcern is the test that every call takes. After a false result, the call needs no record.
func (a *clientAudit) mayConcern(s *session.Session, cmd *command.Command) bool {
	return a.watched || a.administers[cmd.ID()] || a.loggedIn != s.Account()
}

// nextRequest is called before the event loop passes a request.
func (a *clientAudit) nextRequest() {
	a.reported = a.reported && a.yielded
	a.yielded = false
	if a.refusal != nil {
		a.refusal.hasRequests = true
	}
}

func (a *clientAudit) await(finish func(outcome string)) *auditResult {
	if finish == nil {
		return nil
	}
	r := &auditResult{finish}
	a.open = append(a.open, r)
	return r
}

// end records the outcome of r, unless it is nil or has one.
func (a *clientAudit) end(r *auditResult, outcome string) {
	if i := slices.Index(a.open, r); i >= 0 {
		a.open = slices.Delete(a.open, i, i+1)
		r.finish(outcome)
	}
}

// answered ends the current request with the reply that starts at mark. a may be nil.
func (a *clientAudit) answered(out *resp.Writer, mark int) {
	if a != nil && a.current != nil {
		a.end(a.current, outcomeAt(out, mark))
		a.current = nil
	}
}

// closed ends the calls that have no reply. a may be nil.
func (a *clientAudit) closed() {
	if a != nil && a.refusal != nil && a.refusal.hasRequests {
		a.reportCertificate()
	}
	for a != nil && len(a.open) > 0 {
		a.end(a.open[0], outcomeUnknown)
	}
}

func outcomeAt(out *resp.Writer, mark int) string {
	if n := out.Len() - mark; n > 0 && n < resp.ChunkBytes { // From would copy a long reply, which is no error
		return outcomeOf(out.From(mark))
	}
	return outcomeOK
}

// outcomeOf keeps only the code of an error, because its text can quote an argument.
func outcomeOf(reply []byte) string {
	if len(reply) == 0 || reply[0] != '-' && reply[0] != forwarding.LinkDeclined {
		return outcomeOK
	}
	return resp.Error(bytes.TrimSpace(reply[1:])).Code()
}

// queuedOutcomes returns the outcome of each of the n commands of a transaction, from the reply to EXEC.
func queuedOutcomes(reply []byte, n int) []string {
	all, err := resp.NewReader(bytes.NewReader(reply), resp.ReadLimits{}).ReadValue()
	outcomes := make([]string, n)
	for i := range outcomes {
		switch {
		case err != nil:
			outcomes[i] = outcomeUnknown
		case all.IsNull():
			outcomes[i] = outcomeAborted
		case i >= len(all.Elems):
			outcomes[i] = outcomeOf(reply)
		case all.Elems[i].Err() != nil:
			outcomes[i] = resp.Error(all.Elems[i].Str).Code()
		default:
			outcomes[i] = outcomeOK
		}
	}
	return outcomes
}

// audited describes a call of the client.
func (c *client) audited(cmd *command.Command, argv [][]byte) AuditedCall {
	call := AuditedCall{Sess: &c.sess, DB: c.sess.DB(), Cmd: cmd, Argv: argv, Link: c.hook().IsLink()}
	account := c.sess.Account()
	if account != nil {
		call.User = account.Name
	}
	a := c.audit
	if a.conn == nil {
		call.User = cmp.Or(a.caller, call.User)
		return call
	}
	call.Conn = a.conn
	call.Addr = a.conn.Addr()
	call.LinkUser = a.linkUser
	if call.Link {
		call.Addr = c.addr()
	}
	if account == forwarding.NodeAccount {
		call.User = call.LinkUser
	}
	return call
}

// classify finds out how the client is audited under an account.
func (c *client) classify(account *acl.Account) {
	a, auditor := c.audit, c.d.auditor
	if account == a.classified {
		return
	}
	a.classified = account
	a.loggedIn = nil
	a.watched = account != nil && auditor.Watches(account.Name)
	if c.hook().IsLink() {
		a.watched = a.watched || a.linkUser != "" && auditor.Watches(a.linkUser)
		a.loggedIn = account
		return
	}
	a.member = false
	if account != nil {
		u := account.User()
		a.member = u != nil && auditor.IsMember(u)
	}
}

// auditLink is called when the connection becomes a link.
func (c *client) auditLink(login *acl.Account) {
	a := c.audit
	if a == nil {
		return
	}
	a.member = a.member || login == forwarding.NodeAccount
	if !a.member {
		a.linkUser = login.Name
	}
	a.classified = nil
	c.classify(login)
}

// auditScriptsAs makes an Executor report the calls of a user's scripts, or none for "". The entry node has reported the other commands.
func (c *client) auditScriptsAs(user string) {
	if a := c.audit; a != nil {
		a.member = true
		a.caller = user
		a.watched = user != "" && c.d.auditor.Watches(user)
		a.loggedIn = c.sess.Account()
	}
}

// auditLogin records that the client logs in as an account.
func (c *client) auditLogin(account *acl.Account, method string) {
	c.classify(account)
	c.audit.loggedIn = account
	c.audit.refusal = nil
	if c.audit.member {
		return
	}
	call := c.audited(nil, nil)
	call.User = account.Name
	c.d.auditor.Login(call, method, "")
}

// auditImplicitLogin records a login without AUTH at the first command that uses it. Members and health checks send no such command,
// and neither does a client that goes on to log in as another user.
func (c *client) auditImplicitLogin(cmd *command.Command) {
	a := c.audit
	if a.conn == nil {
		return
	}
	a.reportCertificateBefore(cmd)
	account := c.sess.Account()
	c.classify(account)
	switch {
	case account == a.loggedIn || account == nil || cmd.Flags&(command.NoAuth|command.Health) != 0:
	case account == a.certified:
		c.auditLogin(account, "certificate")
	default:
		c.auditLogin(account, "no-password")
	}
}

// auditCall reports a call if the log records it.
func (c *client) auditCall(cmd *command.Command, argv [][]byte, db int, inScript bool) *auditResult {
	a := c.audit
	c.auditImplicitLogin(cmd)
	membersOwn := a.member && (!inScript || !c.sess.Endpoint() && a.caller == "")
	if membersOwn || !a.watched && !a.administers[cmd.ID()] {
		return nil
	}
	call := c.audited(cmd, argv)
	call.DB = db
	call.InScript = inScript
	return a.await(c.d.auditor.Call(call))
}

// runAudited runs the handler of a call that may concern the audit log.
func (w *worker) runAudited(cmd *command.Command) {
	c, ctx := w.client, &w.ctx
	if w.waker.Rerunning() { // it was reported before it blocked, and this is not the client's loop
		w.runHandler(cmd)
		return
	}
	a, out := c.audit, ctx.Out
	mark := out.Len()
	if ctx.Nested > 0 {
		result := c.auditCall(cmd, ctx.Argv, c.sess.DB(), ctx.InScript)
		w.runHandler(cmd)
		if result != nil {
			a.end(result, outcomeAt(out, mark))
		}
		return
	}
	if !a.reported {
		a.reported = true
		a.current = c.auditCall(cmd, ctx.Argv, c.sess.DB(), false)
	}
	w.runHandler(cmd)
	if c.job == nil && w.waker.Parked() == nil {
		a.answered(out, mark)
	}
}

func (w *worker) runHandler(cmd *command.Command) {
	if w.d.Budget().Contended() {
		w.runContended(cmd)
	} else {
		cmd.Run(&w.ctx)
	}
}

// Audit reports a request that the Forwarder is about to run without Run, and the queued commands of EXEC. It returns nil, or a
// function that takes the reply.
func (e *Entry) Audit(cmd *command.Command, argv [][]byte) (answered func(reply []byte)) {
	c := e.c
	a := c.audit
	if a == nil || a.reported {
		return nil
	}
	if cmd.Flags&command.Queued != 0 {
		c.auditCall(cmd, argv, c.sess.DB(), false)
		return c.auditQueue()
	}
	if !a.mayConcern(&c.sess, cmd) {
		return nil
	}
	result := c.auditCall(cmd, argv, c.sess.DB(), false)
	if result == nil {
		return nil
	}
	return func(reply []byte) { a.end(result, outcomeOf(reply)) }
}

func (c *client) auditQueue() (answered func(reply []byte)) {
	a, queue := c.audit, c.sess.Queue()
	in := c.d.selection(c.sess.DB())
	var results []*auditResult // by position in the queue
	for i, queued := range queue {
		cmd := queued.Cmd.(*command.Command)
		if result := c.auditCall(cmd, queued.Argv, in.DB, false); result != nil {
			results = append(results, make([]*auditResult, i-len(results))...)
			results = append(results, result)
		}
		in = in.After(cmd, queued.Argv)
	}
	if results == nil {
		return nil
	}
	return func(reply []byte) {
		for i, outcome := range queuedOutcomes(reply, len(results)) {
			a.end(results[i], outcome)
		}
	}
}
