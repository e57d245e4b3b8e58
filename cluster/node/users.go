package node

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/secrets"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/conn"
	"github.com/sextantdb/sextant/resp/command/users"
	"github.com/sextantdb/sextant/resp/session"
)

// This file is where users are kept: in redis.conf or in an ACL file, never in both.

func (f *front) userDeps() users.Deps {
	return users.Deps{
		Table: func() *command.Table { return f.table }, Users: f.acl, Log: f.aclLog, Enforce: f.enforce,
		Load: f.loadACLFile, Save: f.saveACLFile,
		Rand: func(b []byte) { _, _ = rand.Read(b) }, // never fails (crypto/rand)
	}
}

func aclLogMax(v *config.Values) int { return int(min(v.ACLLogMaxLen, 1<<30)) }

// loadUsers makes the users of the configuration or of the ACL file, before anybody is served.
func (f *front) loadUsers(v *config.Values) error {
	if v.ACLFile != "" && len(f.cfg.Users) > 0 {
		return errors.New("Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This setup is very likely to lead to configuration errors and security holes, please define either an ACL file or declare users directly in your redis.conf, but not both.")
	}
	if err := f.acl.Add(f.cfg.Users); err != nil {
		return fmt.Errorf("%w\nCritical error while loading ACLs. Exiting.", err)
	}
	for _, d := range f.cfg.Users {
		if !f.acl.Get(d.Name).User().Enabled {
			f.log.Info("The user '{user}' is disabled (there is no 'on' modifier in the user description). Make sure this is not a configuration error.",
				zap.String("user", d.Name))
		}
	}
	f.cfg.UserLines = func() []string {
		if v.ACLFile != "" {
			return nil
		}
		var lines []string
		for _, u := range f.acl.Users() {
			lines = append(lines, config.JoinArgs(append([]string{u.Name}, storedRules(v, u)...)...))
		}
		return lines
	}
	if v.RequirePassFile != "" { // CONFIG REWRITE may have saved an earlier password in a user line
		f.acl.RequirePass(v.RequirePass)
	}
	if v.ACLFile == "" {
		return nil
	}
	text, err := f.readACLFile(v.ACLFile)
	if err == nil {
		_, err = f.acl.Load(v.ACLFile, withRequirePass(v, text))
	}
	if err != nil {
		return fmt.Errorf("Aborting Redis startup because of ACL errors: %w", err)
	}
	if f.overlay != nil {
		f.overlay.StartedWithUsers(text)
	}
	return nil
}

// storedRules returns the rules that a file gets for a user. The password of requirepass-file stays in that file, where a start finds it.
func storedRules(v *config.Values, u *acl.User) []string {
	rules := strings.Split(u.Text(), " ")
	if u.Name == acl.DefaultName && v.RequirePassFile != "" {
		rules = slices.DeleteFunc(rules, func(rule string) bool { return strings.HasPrefix(rule, "#") })
	}
	return rules
}

func (f *front) readACLFile(name string) (string, error) {
	text, err := config.ReadText(f.cfg.Now().Path(name))
	if err != nil {
		return "", fmt.Errorf("Error loading ACLs, opening file '%s': %w", name, config.Strerror(err))
	}
	return text, nil
}

// defaultUserLine matches the definition of the default user in an ACL file. It overrides requirepass, but not requirepass-file.
var defaultUserLine = regexp.MustCompile(`(^|[\r\n])[ \t]*user default(\s|$)`)

// withRequirePass returns an ACL file with the password of requirepass, if that applies.
func withRequirePass(v *config.Values, text string) string {
	if v.RequirePass != "" && (v.RequirePassFile != "" || !defaultUserLine.MatchString(text)) {
		return secrets.WithPassword(text, v.RequirePass)
	}
	return text
}

// applyACLFile loads the file into a running node. The caller must enforce the changes even if there is an error.
func applyACLFile(f *front, name, text string) ([]acl.Change, error) {
	effective := withRequirePass(f.cfg.Now(), text)
	if f.overlay != nil {
		return f.overlay.LoadUsers(name, text, effective)
	}
	return f.acl.Load(name, effective)
}

func (f *front) loadACLFile() ([]acl.Change, resp.Error) {
	name := f.cfg.Now().ACLFile
	if name == "" {
		return nil, resp.ErrNoACLFile
	}
	var changes []acl.Change
	text, err := f.readACLFile(name)
	if err == nil {
		changes, err = applyACLFile(f, name, text)
	}
	if err != nil {
		return changes, resp.Errorf("ERR %v", err)
	}
	return changes, ""
}

func (f *front) saveACLFile() resp.Error {
	v := f.cfg.Now()
	if v.ACLFile == "" {
		return resp.ErrNoACLFile
	}
	var text strings.Builder
	for _, u := range f.acl.Users() {
		fmt.Fprintf(&text, "user %s %s\n", u.Name, strings.Join(storedRules(v, u), " "))
	}
	if err := config.ReplaceFile(v.Path(v.ACLFile), text.String()); err != nil {
		f.log.Warn("ACL SAVE: {error}", zap.Error(err))
		return resp.ErrACLSave
	}
	if f.overlay != nil {
		f.overlay.SavedUsers(text.String())
	}
	return ""
}

// enforce ends connections that a change of an account leaves without what they need.
func (f *front) enforce(c *command.Ctx, change acl.Change) {
	f.disp.Enforce(c, change)
	if change.New != nil {
		return // replicas have no subscriptions
	}
	var ids []int64
	f.eachLink(func(c *repl.Conn) {
		if c.Sess.Account() == change.Account {
			ids = append(ids, c.Sess.ID)
		}
	})
	for _, id := range ids {
		f.dropLink(id)
	}
}

// denied records a call that rules refused.
func (f *front) denied(s *session.Session, d acl.Denial) {
	var info conn.Info
	if !(clients{f}).Get(s.ID, &info) {
		info = conn.Info{Sess: s, FD: -1}
	}
	f.aclLog.Add(d, info.Line(), nowMs())
}

// AuthFailed implements conn.Clients.
func (k clients) AuthFailed(c *command.Ctx, user []byte) {
	where := acl.TopLevel
	if c.Sess.Any(session.Multi) {
		where = acl.InMulti
	}
	k.f.denied(c.Sess, acl.Denial{Reason: acl.DeniedAuth, Context: where, Object: string(c.Argv[0]), User: string(user)})
	k.f.auditFailedLogin(c.Sess, k.f.knownUser(string(user)))
}

// certUser implements tls-auth-clients-user. It returns nil if the certificate names no enabled user.
func (f *front) certUser(s *session.Session, cert *x509.Certificate) *acl.Account {
	names := tlsconf.UserNames(cert, f.cfg.Now().TLSAuthClientsUser)
	for _, name := range names {
		if account := f.acl.Get(name); account != nil {
			if u := account.User(); u != nil && u.Enabled {
				return account
			}
		}
	}
	if len(names) > 0 {
		f.denied(s, acl.Denial{Reason: acl.DeniedTLSCert, User: names[0]})
	}
	return nil
}

// certName implements audit.Options.CertName.
func (f *front) certName(cert *x509.Certificate) string {
	if names := tlsconf.UserNames(cert, f.cfg.Now().TLSAuthClientsUser); len(names) > 0 {
		return names[0]
	}
	return ""
}

// memberUsers adds the logins of members to the node's users.
type memberUsers struct {
	conn.Users
	tickets *identity.Tickets // nil outside cluster mode
}

func (u memberUsers) Authenticate(name, password []byte) (*acl.Account, bool) {
	if u.tickets != nil && string(name) == identity.User {
		return u.tickets.Redeem(password)
	}
	return u.Users.Authenticate(name, password)
}
