package api

import (
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/acl"
)

// rights says which changes the page offers, by the name of their action. It follows the ACL of the console's own node.
// The node that receives a change still checks it.
type rights map[string]bool

// permissionCheck returns a function that says why the console or the ACL would refuse a write.
func (s *server) permissionCheck(user credentials, db int) func(argv ...string) acl.Reason {
	account := s.aclUser(user)
	refuseAll := account == nil || s.Permission == nil || !s.Settings().Writes
	return func(argv ...string) acl.Reason {
		if refuseAll {
			return acl.DeniedCommand
		}
		args := make([][]byte, len(argv))
		for i, arg := range argv {
			args[i] = []byte(arg)
		}
		return s.Permission(account, db, args)
	}
}

// keyRights checks the commands of each change to a key of the given type.
func (s *server) keyRights(user credentials, db int, key, typ string) rights {
	check, ed, e := s.permissionCheck(user, db), editors[typ], element{key: key}
	mayRun := func(commands ...[]string) bool {
		return !slices.ContainsFunc(commands, func(argv []string) bool { return check(argv...) != acl.Allowed })
	}
	may := rights{}
	if mayRun([]string{"WATCH", key}, []string{"MULTI"}, []string{"EXEC"}) {
		may["delete"] = mayRun([]string{"UNLINK", key})
		may["expire"] = mayRun([]string{"PEXPIRE", key, "1"})
		may["add"] = ed.add != nil && mayRun(ed.add(e))
		may["replace"] = ed.replace != nil && mayRun(ed.replace(e))
		may["remove"] = ed.remove != nil && mayRun(ed.remove(e)...)
		may["append"] = typ == jsonType && mayRun(appendCommand(e))
	}
	if typ == "stream" {
		for action, argv := range groupCommands(key, "", "", "") {
			may[action] = mayRun(argv)
		}
	}
	return may
}

type rightsRequest struct {
	DB int `json:"db"`
}

// rights covers the changes whose key or channel the user has yet to name.
func (s *server) rights(_ context.Context, user credentials, in rightsRequest) (rights, error) {
	check := s.permissionCheck(user, in.DB)
	mayRun := func(argv ...string) bool {
		return slices.Contains([]acl.Reason{acl.Allowed, acl.DeniedKey, acl.DeniedChannel}, check(argv...))
	}
	account := s.aclUser(user)
	writesKeys := account != nil && slices.ContainsFunc(account.Selectors(), hasWritePattern)
	mayAdd := false
	for _, ed := range editors {
		mayAdd = mayAdd || mayRun(ed.add(element{})...)
	}
	return rights{
		"create":  writesKeys && mayAdd && mayRun("WATCH", "") && mayRun("MULTI") && mayRun("EXEC"),
		"purge":   writesKeys && mayRun("UNLINK", ""),
		"publish": mayRun("PUBLISH", "", "") || mayRun("SPUBLISH", "", ""),
	}, nil
}

func hasWritePattern(s *acl.Selector) bool {
	return slices.ContainsFunc(strings.Fields(s.Keys()), func(rule string) bool { return !strings.HasPrefix(rule, "%R~") })
}
