package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
)

// A cluster node suspends logins while its users may be out of date. That normally lasts a few milliseconds, so new connections
// first wait.

const errLoginsSuspended resp.Error = "LOADING This node has not yet received the cluster's users from a quorum of the voters"

// logins is the state of a suspension. Guarded by Dispatcher.mu.
type logins struct {
	waitTimer *time.Timer // nil: new connections do not wait
	waiting   []*client
}

// SuspendLogins makes new connections wait for up to waitTimer, and then refuses their logins. exempt selects the users that may
// still log in on the ordinary port. Sessions that have logged in are not affected.
func (d *Dispatcher) SuspendLogins(timeout time.Duration, exempt func(*acl.User) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var t *time.Timer
	t = time.AfterFunc(timeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.mu.logins.waitTimer == t {
			d.releaseLoginsLocked()
		}
	})
	d.mu.logins.waitTimer = t
	d.loginExempt.Store(&exempt)
}

// ResumeLogins ends a suspension.
func (d *Dispatcher) ResumeLogins() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loginExempt.Store(nil)
	d.releaseLoginsLocked()
}

func (d *Dispatcher) releaseLoginsLocked() {
	l := &d.mu.logins
	if l.waitTimer != nil {
		l.waitTimer.Stop()
	}
	for _, c := range l.waiting {
		c.conn.Do(func() {
			d.loginImplicitly(c)
			c.conn.Resume()
		})
	}
	*l = logins{}
}

// awaitLoginsLocked pauses a new connection, and reports whether it did. REQUIRES: d.mu.
func (d *Dispatcher) awaitLoginsLocked(c *client) bool {
	l := &d.mu.logins
	if l.waitTimer == nil {
		return false
	}
	c.conn.SetUnauthenticated(true)
	c.conn.Pause()
	l.waiting = append(l.waiting, c)
	return true
}

// loginImplicitly gives a new connection the user of its certificate, or the default user if that needs no password.
func (d *Dispatcher) loginImplicitly(c *client) {
	sc, def := c.conn, d.acl.Default()
	if d.gates.Closed()&GateProtected != 0 && def.User().NoPass && !sc.Loopback() {
		c.deny(d.endpoint)
		return
	}
	var account *acl.Account
	if def.User().Open() {
		account = def
	}
	if cert := sc.PeerCertificate(); cert != nil && d.certUser != nil {
		if named := d.certUser(&c.sess, cert); named != nil {
			account = named
			if c.audit != nil {
				c.audit.certified = named
			}
		} else {
			c.deferCertificateRefusal()
		}
		if err := d.refuseLogin(&c.sess, account); err != "" { // a certificate is not presented again
			sc.Out.Error(err)
			sc.CloseAfterReply()
		}
	}
	if err := d.refuseLogin(&c.sess, account); err != "" && account != nil {
		c.sess.SetAccount(nil)
		sc.DeferLogin(err)
		return
	}
	c.sess.SetAccount(account)
	sc.SetUnauthenticated(account == nil)
}

// refuseLogin returns the error for a login during a suspension. account is nil if the credentials match no user.
func (d *Dispatcher) refuseLogin(s *session.Session, account *acl.Account) resp.Error {
	exempt := d.loginExempt.Load()
	if exempt == nil {
		return ""
	}
	if account != nil && !s.Endpoint() {
		if u := account.User(); u != nil && (*exempt)(u) {
			return ""
		}
	}
	return errLoginsSuspended
}

// RefuseLogin implements command.Host. A login that passes it has succeeded.
func (w *worker) RefuseLogin(s *session.Session, account *acl.Account) resp.Error {
	err := w.d.refuseLogin(s, account)
	if err == "" && account != nil && w.client.audit != nil {
		w.client.auditLogin(account, "password")
	}
	return err
}

// refuseAnonymous returns the error for a command that would log a session in as the default user during a suspension.
func (d *Dispatcher) refuseAnonymous(s *session.Session, cmd *command.Command) resp.Error {
	if cmd.Flags&command.NoAuth != 0 && cmd.FullName() != "RESET" {
		return ""
	}
	return d.refuseLogin(s, d.acl.Default())
}
