package dispatch

import "github.com/sextantdb/sextant/resp/command"

// certificateRefusal is a certificate that names no enabled user. It is a failed login only if the client relies on it. Members, and
// clients that have a password, present a certificate only because TLS requires one, and then log in with AUTH.
type certificateRefusal struct {
	record      func()
	hasRequests bool // a connection without any is a port check
}

// deferCertificateRefusal keeps the record until the client's first command other than a login or a health check, or until the client
// leaves. A successful AUTH discards it.
func (c *client) deferCertificateRefusal() {
	if c.audit != nil {
		call := AuditedCall{Sess: &c.sess, Conn: c.conn, Addr: c.conn.Addr()}
		c.audit.refusal = &certificateRefusal{record: func() { c.d.auditor.Login(call, "certificate", "credentials") }}
	}
}

// reportCertificateBefore records a deferred refusal if cmd relies on a login. a may be nil.
func (a *clientAudit) reportCertificateBefore(cmd *command.Command) {
	if a != nil && a.refusal != nil && cmd.Flags&(command.NoAuth|command.Health) == 0 {
		a.reportCertificate()
	}
}

func (a *clientAudit) reportCertificate() {
	a.refusal.record()
	a.refusal = nil
}
