package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/sextantdb/sextant/resp/acl"
)

const maxCredentialBytes = 4 << 10

type credentials struct {
	User     string `json:"user"`
	Password string `json:"password"`

	addr string // of the browser that has sent the current request
}

var (
	guest = credentials{User: "default"}

	errNoSession     = statusError{http.StatusUnauthorized, "Log in to continue."}
	errWrongPassword = statusError{http.StatusUnauthorized, "Wrong user name or password, or the user is disabled."}
)

// aclUser returns the local user that accepts c, or nil.
func (s *server) aclUser(c credentials) *acl.User {
	if s.Users != nil {
		if account, ok := s.Users.Authenticate([]byte(c.User), []byte(c.Password)); ok {
			return account.User()
		}
	}
	return nil
}

// admit decides whether a request may act as a user. The console connects from the node's address and
// with the node's certificate, so it must not lend either to a client that the node would refuse.
func (s *server) admit(r *http.Request, c credentials) error {
	user, certRequired := s.aclUser(c), s.Settings().CertRequired
	switch {
	case certRequired && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0) && (!isLocal(r) || user != nil && user.NoPass):
		return statusError{http.StatusForbidden, "This node requires client certificates. Present one (http-tls yes), or log in with a password through localhost."}
	case user == nil:
		return errWrongPassword
	case user.NoPass && !isLocal(r):
		return statusError{http.StatusForbidden, "A user without a password can log in only through localhost."}
	}
	return nil
}

// token has its own header, which leaves Authorization to a proxy.
func token(r *http.Request) string { return r.Header.Get("Sextant-Session") }

// user returns the credentials of the request's session. It checks them again, so that changing a
// password or disabling a user takes effect at once.
func (s *server) user(r *http.Request) (credentials, error) {
	c, ok := s.sessions.find(token(r), time.Now())
	if ok && s.admit(r, c) == nil {
		c.addr = r.RemoteAddr
		return c, nil
	}
	s.sessions.end(token(r))
	return credentials{}, errNoSession
}

// writer is user for routes that change data. Another site cannot forge such a request: checkOrigin refuses it,
// and the browser never adds the session header by itself.
func (s *server) writer(r *http.Request) (credentials, error) {
	c, err := s.user(r)
	if err == nil && !s.Settings().Writes {
		return credentials{}, errWritesOff
	}
	return c, err
}

// userOrGuest falls back to the default user if that needs no password. Its routes show no keys.
func (s *server) userOrGuest(r *http.Request) (credentials, error) {
	c, err := s.user(r)
	if err != nil && s.admit(r, guest) == nil {
		return guest, nil
	}
	return c, err
}

// mayRead returns a filter for key names. SCAN and HOTKEYS do not apply key patterns themselves.
func (s *server) mayRead(c credentials) func(key []byte) bool {
	user := s.aclUser(c)
	return func(key []byte) bool { return user != nil && user.MayRead(key) }
}

type loginReply struct {
	Token string `json:"token"`
}

func (s *server) login(r *http.Request, c credentials) (loginReply, error) {
	c.User = cmp.Or(c.User, guest.User)
	if len(c.User)+len(c.Password) > maxCredentialBytes {
		return loginReply{}, statusError{http.StatusBadRequest, "The user name and password exceed 4 KiB."}
	}
	err := s.admit(r, c)
	s.auditLogin(r, c.User, err)
	if err != nil {
		if s.Users != nil && s.aclUser(c) == nil { // repeat the attempt as a client, so that ACL LOG records it
			ctx, cancel := context.WithTimeout(r.Context(), pollTimeout)
			defer cancel()
			_, _ = visit(ctx, s, c, s.self(), func(*conn) (none, error) { return none{}, nil })
		}
		return loginReply{}, err
	}
	return loginReply{s.sessions.start(c, time.Now())}, nil
}

func (s *server) logout(r *http.Request, _ none) (none, error) {
	s.sessions.end(token(r))
	return none{}, nil
}
