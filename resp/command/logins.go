package command

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/session"
)

// LoginGate is implemented by a Host that can suspend logins.
type LoginGate interface {
	// RefuseLogin returns the error for a login, or "". account is nil if the credentials match no user.
	RefuseLogin(s *session.Session, account *acl.Account) resp.Error
}
