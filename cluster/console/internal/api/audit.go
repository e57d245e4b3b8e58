package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
)

// Auditor records logins and changes with the browser's address, which the nodes do not see. The returned functions record the outcome.
type Auditor interface {
	// ConsoleLogin records a login. user is "" if it does not exist, and refusal is "" after a success.
	ConsoleLogin(user, addr, refusal string)
	ConsoleEdit(user, addr string, db int, action string, names ...[]byte) (finish func(outcome string))
	ConsoleCommand(user, addr string, db int, argv [][]byte) (finish func(outcome string))
}

// change is the request of a route that changes data.
type change interface {
	// audited returns what the audit log shows, which includes no value. action is "" if the request changes nothing.
	audited() (db int, action string, names [][]byte)
}

func (in editRequest) audited() (int, string, [][]byte) {
	return in.DB, "edit|" + in.Action, [][]byte{in.Key}
}

func (in groupEditRequest) audited() (int, string, [][]byte) {
	return in.DB, "editgroup|" + in.Action, [][]byte{in.Key, in.Group}
}

func (in publishRequest) audited() (int, string, [][]byte) { return 0, "publish", [][]byte{in.Name} }

func (in purgeRequest) audited() (int, string, [][]byte) {
	if in.Confirm == "" {
		return 0, "", nil
	}
	return in.DB, "purge", [][]byte{[]byte(in.Match)}
}

// write is query for a route that changes data.
func write[In change, Out any](s *server, handle func(context.Context, credentials, In) (Out, error)) http.HandlerFunc {
	return query(s.writer, queryTimeout, func(ctx context.Context, user credentials, in In) (Out, error) {
		db, action, names := in.audited()
		if s.Audit == nil || action == "" {
			return handle(ctx, user, in)
		}
		finish := s.Audit.ConsoleEdit(user.User, user.addr, db, action, names...)
		out, err := handle(ctx, user, in)
		finish(outcomeOf(err))
		return out, err
	})
}

// auditCommand records a call of the command line that may change something.
func (s *server) auditCommand(user credentials, db int, call Command, argv [][]byte) (finish func(error)) {
	if s.Audit == nil || !call.mayWrite() {
		return func(error) {}
	}
	record := s.Audit.ConsoleCommand(user.User, user.addr, db, argv)
	return func(err error) {
		if call.Dist.Script != 0 && errorCode(err) != "" { // a script chooses the first word of its error
			record("ERR")
			return
		}
		record(outcomeOf(err))
	}
}

func (s *server) auditLogin(r *http.Request, user string, err error) {
	if s.Audit == nil {
		return
	}
	if s.Users.Get(user) == nil {
		user = ""
	}
	refusal := ""
	if errors.Is(err, errWrongPassword) {
		refusal = "credentials"
	} else if err != nil {
		refusal = "not-local"
	}
	s.Audit.ConsoleLogin(user, r.RemoteAddr, refusal)
}

// outcomeOf returns the code of a node's error reply, or the HTTP status of the console's own refusal.
func outcomeOf(err error) string {
	if err == nil {
		return "ok"
	}
	if refusal, ok := errors.AsType[statusError](err); ok && refusal.status != http.StatusBadGateway {
		return strconv.Itoa(refusal.status)
	}
	return cmp.Or(errorCode(err), "unknown")
}
