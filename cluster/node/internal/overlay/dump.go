package overlay

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// Dump returns the kind, name and value of each shared user and setting. A deleted user has an empty value. It omits the
// settings that are credentials: they belong to one deployment, and the default user has the hash of requirepass.
func (o *Overlay) Dump(s shared.State) (words []string) {
	o.users.Lock()
	old := oldDeletions(s, o.users.local)
	o.users.Unlock()
	for _, e := range slices.Concat(s.Entries, old) {
		if e.Kind == shared.User || e.Kind == shared.Setting && !o.cfg.Secret(string(e.Name)) {
			words = append(words, string(e.Kind), string(e.Name), string(e.Value))
		}
	}
	return words
}

// Load writes items in the form of Dump, or the record of a restore, to a draft. It stops at the first invalid one.
func (o *Overlay) Load(d *shared.Draft, words []string) resp.Error {
	if len(words)%3 != 0 {
		return resp.ErrSyntax
	}
	list := o.scratchUsers()
	for item := range slices.Chunk(words, 3) {
		switch kind, name, value := shared.Kind(strings.ToLower(item[0])), item[1], item[2]; {
		case kind == shared.Setting:
			if _, ok := o.cfg.Shared(name); !ok {
				return resp.Errorf("ERR %q is not a shared setting", name)
			}
			params := []admin.Param{{Name: name, Value: value}}
			set := func(scratch *config.Config) resp.Error { return config.SetShared(scratch, params, false) }
			if err := o.shareSettings(d, params, set); err != "" {
				return err
			}
		case kind == shared.Restore && name == shared.RestoreEntry:
			if e, ok := d.Get(kind, name); ok {
				return resp.Errorf("%s The cluster was restored at %q", shared.RestoredCode, e.Value)
			}
			d.Set(kind, name, value)
		case kind != shared.User:
			return resp.ErrSyntax
		case value == "" && name == acl.DefaultName:
			return "ERR The 'default' user cannot be removed"
		case value == "":
			d.Delete(kind, name)
		case strings.ContainsAny(name, " \t\n\v\f\r\x00"):
			return "ERR Usernames can't contain spaces or null characters"
		default:
			if _, err := defineUser(list, name, value); err != nil {
				return resp.Errorf("ERR The rules of user %q are invalid: %v", name, err)
			}
			d.Set(kind, name, list.Get(name).User().Text())
		}
	}
	return ""
}

// MayRun reports whether a user may run a command, given by its original name. Any goroutine.
func (o *Overlay) MayRun(user *acl.User, words ...string) bool {
	argv := make([][]byte, len(words))
	for i, word := range words {
		argv[i] = []byte(word)
	}
	cmd, _ := o.node.Table.FindJournaled(argv)
	if cmd == nil || user == nil {
		return false
	}
	why, _ := cmd.Permission(user, argv, new([]command.KeyRef))
	return why == acl.Allowed
}
