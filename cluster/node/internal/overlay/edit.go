package overlay

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/command/users"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

const errMixedSettings resp.Error = "ERR CONFIG SET on the cluster endpoint cannot combine shared and node-specific directives"

// Call is a command that changes the shared state, with its arguments.
type Call struct {
	Cmd  *command.Command
	Argv [][]byte
	// Elsewhere lists the libraries of all shards, if the call Flushes.
	Elsewhere []string

	recentPasswords []string // set by SharedPart: ACL SETUSER may remove these even if the user no longer has them

	// Set by Begin.
	libraries *lua.Libraries
	users     map[string]string // the rules of those that the call names
}

// Begin returns the call that Edit takes. It records the node's libraries and users, because the node also applies an attempt that
// loses to a competing change, and the next attempt must not find the call's own effect.
func (o *Overlay) Begin(c Call) Call {
	c.libraries, c.users = o.node.Scripts.Libraries(), map[string]string{}
	for _, name := range c.userNames() {
		c.users[string(name)] = o.rulesHere(string(name))
	}
	return c
}

// userNames returns the users that the call changes by name.
func (c Call) userNames() [][]byte {
	switch c.Cmd.FullName() {
	case "ACL|SETUSER":
		return c.Argv[2:3]
	case "ACL|DELUSER":
		return c.Argv[2:]
	}
	return nil
}

// Flushes reports whether the call deletes the libraries that it does not name.
func (c Call) Flushes() bool {
	name := c.Cmd.FullName()
	return name == "FUNCTION|FLUSH" || name == "FUNCTION|RESTORE" && len(c.Argv) == 4 && command.Is(c.Argv[3], "FLUSH")
}

// Params returns the arguments of CONFIG SET, or nil if one has no value.
func (c Call) Params() (params []admin.Param) {
	if len(c.Argv)%2 != 0 {
		return nil
	}
	for pair := range slices.Chunk(c.Argv[2:], 2) {
		params = append(params, admin.Param{Name: string(pair[0]), Value: string(pair[1])})
	}
	return params
}

// IsLocal reports whether the call is a CONFIG SET without a shared directive.
func (o *Overlay) IsLocal(c Call) bool {
	return c.Cmd.FullName() == "CONFIG|SET" && !slices.ContainsFunc(c.Params(), func(p admin.Param) bool {
		_, ok := o.cfg.Shared(p.Name)
		return ok
	})
}

// SharedPart returns a copy of an ACL SETUSER, ACL DELUSER or CONFIG SET with only the users and credentials that s defines, and
// reports whether there are any. Any goroutine.
func (o *Overlay) SharedPart(s shared.State, c Call) (Call, bool) {
	defines := func(kind shared.Kind, name string) bool {
		_, ok := s.Get(kind, name)
		return ok
	}
	part := Call{Cmd: c.Cmd}
	var words [][]byte
	switch c.Cmd.FullName() {
	case "ACL|SETUSER":
		if defines(shared.User, string(c.Argv[2])) {
			words, part.recentPasswords = c.Argv[2:], o.recentPasswords(string(c.Argv[2]))
		}
	case "ACL|DELUSER":
		words = slices.DeleteFunc(slices.Clone(c.Argv[2:]), func(name []byte) bool { return !defines(shared.User, string(name)) })
	case "CONFIG|SET":
		for _, p := range c.Params() {
			name, _ := o.cfg.Shared(p.Name)
			if o.cfg.Secret(name) && defines(shared.Setting, name) || name == requirePass && defines(shared.User, acl.DefaultName) {
				words = append(words, []byte(p.Name), []byte(p.Value))
			}
		}
	}
	if len(words) == 0 {
		return Call{}, false
	}
	for _, word := range slices.Concat(c.Argv[:2], words) {
		part.Argv = append(part.Argv, slices.Clone(word))
	}
	return part, true
}

// Edit writes the effect of a call to a draft, and its reply to out. It does not change the node. An item without an entry starts
// from its value on this node. REQUIRES: c comes from Begin.
func (o *Overlay) Edit(d *shared.Draft, c Call, out *resp.Writer) {
	switch name := c.Cmd.FullName(); name {
	case "CONFIG|SET", "FT.CONFIG|SET":
		if err := o.editConfig(d, c); err != "" {
			out.Error(err)
		} else {
			out.OK()
		}
	case "ACL|SETUSER", "ACL|DELUSER":
		o.editUsers(d, c, out)
	default:
		o.editLibraries(d, c, out)
	}
}

// scratchHost has the one method that the handlers of runOn call. The memory limit of this node does not apply to scratch objects.
type scratchHost struct{ command.Host }

func (scratchHost) Headroom(_, wanted int64) int64 { return wanted }

// runOn runs a call with the handler of a family that is bound to scratch objects, so that it replies as it does on the ordinary
// port. It reports whether the call succeeded.
func runOn(family []command.Command, c Call, out *resp.Writer) bool {
	ctx := command.Ctx{Sess: new(session.Session), Txn: new(store.Txn), Out: out, Host: scratchHost{}}
	ctx.Effects.Off = true
	ctx.Reset(c.Cmd, slices.Clone(c.Argv))
	for _, container := range family {
		for _, sub := range container.Sub {
			if container.Name+"|"+sub.Name == c.Cmd.FullName() {
				sub.Run(&ctx)
				return ctx.Err == ""
			}
		}
	}
	panic("overlay: no handler for " + c.Cmd.FullName())
}

// rulesHere returns the rules of a user on this node, or "" if there is no such user.
func (o *Overlay) rulesHere(name string) string {
	if account := o.node.Users.Get(name); account != nil {
		if u := account.User(); u != nil {
			return u.Text()
		}
	}
	return ""
}

// copyUser defines a user in list as the draft has it, or else by its local rules.
func copyUser(d *shared.Draft, list *acl.List, name, local string) {
	e, isShared := d.Get(shared.User, name)
	if !isShared {
		e.Value = shared.Text(local)
	}
	if e.Value == "" {
		return
	}
	if _, err := defineUser(list, name, string(e.Value)); err != nil {
		_, _ = defineUser(list, name, "off") // as in applyUsers
	}
}

func (o *Overlay) editUsers(d *shared.Draft, c Call, out *resp.Writer) {
	names, list, mark := c.userNames(), o.scratchUsers(), out.Len()
	for _, name := range names {
		copyUser(d, list, string(name), c.users[string(name)])
	}
	if account := list.Get(string(names[0])); account != nil && len(c.recentPasswords) > 0 {
		c.Argv = c.withoutRepeatedRemovals(account.User().Text())
	}
	if !runOn(users.Commands(users.Deps{Users: list, Enforce: func(*command.Ctx, acl.Change) {}}), c, out) {
		return
	}
	for _, word := range names {
		name := string(word)
		account := list.Get(name)
		if account == nil {
			d.Delete(shared.User, name) // other nodes may have it even if this one does not
			continue
		}
		rules := account.User().Text()
		if _, err := defineUser(list, name, rules); err != nil {
			out.Truncate(mark)
			out.Error(resp.Errorf("ERR The rules cannot be stored in the form of ACL LIST: %v", err))
			return
		}
		d.Set(shared.User, name, rules)
	}
}

// editConfig writes CONFIG SET or FT.CONFIG SET to a draft.
func (o *Overlay) editConfig(d *shared.Draft, c Call) resp.Error {
	if c.Cmd.FullName() == "CONFIG|SET" {
		return o.editSettings(d, c.Params())
	}
	params, err := admin.SearchParams(o.cfg, c.Argv)
	if err != "" {
		return err
	}
	return o.editSettings(d, params)
}

// editSettings writes a client's CONFIG SET to a draft.
func (o *Overlay) editSettings(d *shared.Draft, params []admin.Param) resp.Error {
	return o.shareSettings(d, params, func(scratch *config.Config) resp.Error {
		for _, name := range []string{config.MaxMemoryPolicy, config.CacheDatabases} { // each is checked against the other
			restoreSetting(scratch, d, name)
		}
		return scratch.Set(params, false, false)
	})
}

// restoreSetting gives a directive its value in the draft, if it has one.
func restoreSetting(scratch *config.Config, d *shared.Draft, name string) {
	if e, ok := d.Get(shared.Setting, name); ok {
		_ = config.SetShared(scratch, []admin.Param{{Name: name, Value: string(e.Value)}}, false)
	}
}

// shareSettings writes params to a draft. set must apply them to a copy of the node's configuration.
func (o *Overlay) shareSettings(d *shared.Draft, params []admin.Param, set func(scratch *config.Config) resp.Error) resp.Error {
	if params == nil {
		return resp.ErrSyntax
	}
	scratch := o.cfg.Scratch()
	var names []string
	for _, p := range params {
		name, isShared := o.cfg.Shared(p.Name)
		if !isShared {
			continue
		}
		names = append(names, name)
		restoreSetting(scratch, d, name) // some directives change only a part of their value
	}
	if err := set(scratch); err != "" {
		return err
	}
	if len(names) < len(params) {
		return errMixedSettings
	}
	for _, name := range names {
		if err := scratch.RefuseSharing(name, o.node.Level()); err != "" {
			return err
		}
	}
	for _, name := range names {
		d.Set(shared.Setting, name, scratch.Value(name))
	}
	if slices.Contains(names, config.CacheDatabases) && scratch.Value(config.CacheDatabases) != "" {
		// A node that does not know the list must not evict by a policy in its own file.
		d.Set(shared.Setting, config.MaxMemoryPolicy, store.NoEviction.String())
	}
	if slices.Contains(names, requirePass) {
		list := o.scratchUsers()
		copyUser(d, list, acl.DefaultName, o.rulesHere(acl.DefaultName))
		list.RequirePass(scratch.Now().RequirePass)
		d.Set(shared.User, acl.DefaultName, list.Default().User().Text())
	}
	return ""
}

func (o *Overlay) editLibraries(d *shared.Draft, c Call, out *resp.Writer) {
	engine := o.node.NewScripts()
	for _, l := range c.libraries.List() {
		if _, isShared := d.Get(shared.Library, l.Name); !isShared {
			_, _ = engine.Load([]byte(l.Code), true) // it has loaded before; without it, only a name conflict goes unnoticed
		}
	}
	_, _ = installLibraries(engine, d.Of(shared.Library)) // Apply reports the failures
	before := engine.Libraries()
	if !runOn(script.Commands(script.Deps{Engine: engine}), c, out) {
		return
	}
	after, gone := engine.Libraries(), slices.Clone(c.Elsewhere)
	for _, l := range before.List() {
		gone = append(gone, l.Name)
	}
	for _, e := range d.Of(shared.Library) {
		if c.Flushes() && !e.Deleted { // even if it does not load here
			gone = append(gone, string(e.Name))
		}
	}
	for _, name := range gone {
		if after.Library(name) == nil {
			d.Delete(shared.Library, name)
		}
	}
	for _, l := range after.List() {
		if before.Library(l.Name) != l {
			d.Set(shared.Library, l.Name, l.Code)
		}
	}
}
