package node

import (
	"net"
	"os"
	"strconv"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/node/internal/audit"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/session"
)

// openAuditLog opens audit-logfile, if that is set. view and tickets are nil outside cluster mode. REQUIRES: the command table exists.
func (f *front) openAuditLog(v *config.Values, view func() *topology.View, tickets *identity.Tickets) (err error) {
	if v.AuditLogFile == "" {
		return nil
	}
	hostname, _ := os.Hostname() // without one, the port still identifies the server
	address := net.JoinHostPort(hostname, strconv.FormatInt(max(v.Port, v.TLSPort), 10))
	o := audit.Options{
		Stream: os.Stdout, Users: v.AuditUsers, Version: config.Version, Table: f.table,
		Node:        func() string { return address },
		IsMember:    func(u *acl.User) bool { return tickets != nil && tickets.IsMember(u) },
		IsDirective: func(name string) bool { return config.IsDirective(f.cfg, name) },
		HideKeys:    func() bool { return f.cfg.Now().HideUserDataFromLog },
		CertName:    f.certName,
		Failed: func(err error) {
			f.log.Warn("Cannot write the audit log, so its records are dropped: {error}", zap.Error(err))
		},
	}
	if !config.AuditsToStdout(v) {
		o.Path = v.Path(v.AuditLogFile)
	}
	if view != nil {
		o.Node = func() string { return view().Self.String() }
	}
	f.audit, err = audit.Open(o)
	if err == nil {
		f.reportFindings(f.audit.Findings)
	}
	return err
}

// auditor returns nil if the audit log is off.
func (f *front) auditor() dispatch.Auditor {
	if f.audit == nil {
		return nil
	}
	return f.audit
}

func (f *front) closeAuditLog() {
	if f.audit == nil {
		return
	}
	if lost := f.audit.Close(); lost > 0 {
		f.log.Warn("Stopping without up to {count} audit records, because the audit log is blocked or cannot be written.", zap.Int64("count", lost))
	}
}

// auditFailedLogin records a login with a password that the node has refused.
func (f *front) auditFailedLogin(s *session.Session, user string) {
	if f.audit == nil {
		return
	}
	if _, conn, found := f.disp.Client(s.ID); found {
		f.audit.Login(dispatch.AuditedCall{Sess: s, Conn: conn, User: user, Addr: conn.Addr()}, "password", "credentials")
	}
}

// knownUser returns "" unless a user has this name, because a client may have sent its password in the name's place.
func (f *front) knownUser(name string) string {
	if f.acl.Get(name) == nil {
		return ""
	}
	return name
}
