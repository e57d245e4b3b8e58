package forwarding

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
)

// Login says how a node lets clients log in as a user. A higher value admits more clients. An entry node sends it with the name of
// the user, so that the owner of a key can refuse a client that it would not have let in. Releases before 0.5.0 send 0.
type Login uint8

// The values are part of the link and transaction protocols.
const (
	loginDisabled Login = iota + 1 // only established sessions remain
	loginPassword
	loginOpen
)

const (
	// ErrUnknownUser refuses a client whose user exists only on its entry node.
	ErrUnknownUser  resp.Error = "NOPERM The user does not exist on the node that owns the key"
	errDisabledUser resp.Error = "NOPERM The user is disabled on the node that owns the key"
	errOwnerNoAuth  resp.Error = "NOAUTH The node that owns the key requires a password for this user"
)

// LoginOf returns the Login of u. It is the most permissive one for nil, because nothing is known about a deleted user.
func LoginOf(u *acl.User) Login {
	switch {
	case u == nil || u.Open():
		return loginOpen
	case u.Enabled:
		return loginPassword
	}
	return loginDisabled
}

// Open reports whether clients need no password.
func (l Login) Open() bool { return l == loginOpen }

// refuseRemote returns the error for a client whose entry node has the Login entry. u is this node's user of that name, or nil.
func refuseRemote(u *acl.User, entry Login) resp.Error {
	switch {
	case u == nil:
		return ErrUnknownUser
	case entry <= LoginOf(u):
		return ""
	case !u.Enabled:
		return errDisabledUser
	}
	return errOwnerNoAuth
}

// RemoteUser returns this node's rules for a client that has logged in on another node, or the error for that client.
func RemoteUser(users *acl.List, name string, entry Login) (*acl.User, resp.Error) {
	var u *acl.User
	if account := users.Get(name); account != nil {
		u = account.User()
	}
	return u, refuseRemote(u, entry)
}

// refuseOnBehalf checks the client for which a link runs requests with all permissions. tail is the command's name, a space and the
// user's name; see LinkContext.Command.
func refuseOnBehalf(node Node, x *LinkContext, tail []byte) resp.Error {
	name, user, _ := bytes.Cut(tail, []byte(" "))
	u, err := RemoteUser(node.ACL, string(user), x.Login)
	if err != "" || u.MayAll() {
		return err
	}
	argv := bytes.Split(name, []byte("|"))
	cmd, _ := node.Table.FindJournaled(argv)
	if cmd == nil {
		return resp.ErrNoPermCommand(u.Name, string(name))
	}
	for len(argv) < max(cmd.Arity, -cmd.Arity) {
		argv = append(argv, nil)
	}
	if why, _ := cmd.PermissionIn(command.Selection{DB: x.DB, Databases: node.Store.Databases()}, u, argv, new([]command.KeyRef)); why != acl.Allowed {
		return calls.Denial(u, cmd, why)
	}
	return ""
}
