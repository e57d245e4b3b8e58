// Package users is the family of ACL: users and their rules, what a user may do, and what was
// refused. Node puts its Commands into the table. The rules are resp/acl's, the check of a call is
// command.Permission; here is what the commands say about them. It must not know connections or
// files: what it needs of them are the functions of Deps.
package users

import (
	"encoding/hex"
	"errors"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// Deps is what the family needs. All fields are required.
type Deps struct {
	// Table is the table of commands, which is made after the family.
	Table func() *command.Table
	Users *acl.List
	Log   *acl.Log
	// Enforce ends connections that a change leaves without what they need.
	Enforce func(c *command.Ctx, change acl.Change)
	// Load reads the ACL file in place of all users, Save writes it. Their errors are for the client.
	// Load returns both changes and an error if it has applied a part of the file.
	Load func() ([]acl.Change, resp.Error)
	Save func() resp.Error
	// Rand fills b with bytes that nobody can guess.
	Rand func(b []byte)
}

type family struct{ Deps }

// Commands are the entries of the family.
func Commands(d Deps) []command.Command {
	f := &family{d}
	const (
		everyone = command.NoScript | command.Loading | command.Stale | command.InSentinel
		operator = everyone | command.Admin
	)
	everywhere := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	c := command.Command{
		Name: "ACL", Since: "6.0.0", Arity: -2, Flags: command.InSentinel,
		Doc: command.Doc{Summary: "A container for commands about users and their permissions.", Complexity: "Depends on subcommand."},
		Sub: []command.Command{
			{
				Name: "CAT", Since: "6.0.0", Arity: -2, Flags: everyone, Args: "[category]", Reply: "[bulk...]", Run: f.cat,
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Lists the categories, or the commands of one.", Complexity: "O(n) for n categories or commands"},
			},
			{
				Name: "DELUSER", Since: "6.0.0", Arity: -3, Flags: operator, Args: "username...", Reply: "int", Tips: everywhere, Run: f.delUser,
				Audit: command.Shows(command.AuditUsers),
				Dist:  dist.Spec{Place: dist.SharedState},
				Doc:   command.Doc{Summary: "Deletes users and ends their connections.", Complexity: "O(n) for n connections, for each user"},
			},
			{
				Name: "DRYRUN", Since: "7.0.0", Arity: -4, Flags: operator, Args: "username command [arg...]", Reply: "OK | bulk", Run: f.dryRun,
				Audit: command.Shows(command.AuditUsers, command.AuditNothing),
				Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:   command.Doc{Summary: "Checks whether a user may run a command, without running it.", Complexity: "O(1)"},
			},
			{
				Name: "GENPASS", Since: "6.0.0", Arity: -2, Flags: everyone, Args: "[bits:int]", Reply: "bulk", Run: f.genPass,
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Generates a random password.", Complexity: "O(1)"},
			},
			{
				Name: "GETUSER", Since: "6.0.0", Arity: 3, Flags: operator, Args: "username", Reply: "{bulk: any} | nil", Run: f.getUser,
				Audit: command.Shows(command.AuditUsers),
				Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc: command.Doc{Summary: "Returns the rules of a user.", Complexity: "O(n) for n passwords and rules",
					History: []string{"6.2.0: Added Pub/Sub channel patterns.", "7.0.0: Added selectors and changed the format of key and channel patterns from a list to their rule representation."}},
			},
			{
				Name: "HELP", Since: "6.0.0", Arity: 2, Flags: command.Loading | command.Stale | command.InSentinel, Reply: "[simple...]", Run: help,
				Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
			},
			{
				Name: "LIST", Since: "6.0.0", Arity: 2, Flags: operator, Reply: "[bulk...]", Run: f.list,
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Lists all users with their rules, as lines of an ACL file.", Complexity: "O(n) for n users"},
			},
			{
				Name: "LOAD", Since: "6.0.0", Arity: 2, Flags: operator, Reply: "OK", Run: f.load,
				Dist: dist.Spec{Place: dist.AllNodes},
				Doc:  command.Doc{Summary: "Reads all users from the ACL file.", Complexity: "O(n) for n users"},
			},
			{
				Name: "LOG", Since: "6.0.0", Arity: -2, Flags: operator, Args: "[operation=count:int|RESET]", Run: f.log,
				Dist: dist.Spec{Place: dist.Entry, ReportsIf: readsLog},
				Reply: "[{'count': int, 'reason': bulk, 'context': bulk, 'object': bulk, 'username': bulk, 'age-seconds': double, 'client-info': bulk, " +
					"'entry-id': int, 'timestamp-created': int, 'timestamp-last-updated': int}...] | OK",
				Doc: command.Doc{Summary: "Lists recently denied commands and logins.", Complexity: "O(n) for n entries",
					History: []string{"7.2.0: Added entry ID, timestamp created, and timestamp last updated."}},
			},
			{
				Name: "SAVE", Since: "6.0.0", Arity: 2, Flags: operator, Reply: "OK", Tips: everywhere, Run: f.save,
				Dist: dist.Spec{Place: dist.AllNodes},
				Doc:  command.Doc{Summary: "Writes all users into the ACL file.", Complexity: "O(n) for n users"},
			},
			{
				Name: "SETUSER", Since: "6.0.0", Arity: -3, Flags: operator, Args: "username [rule...]", Reply: "OK", Tips: everywhere, Run: f.setUser,
				Audit: command.Shows(command.AuditUsers, command.AuditRules),
				Dist:  dist.Spec{Place: dist.SharedState},
				Doc: command.Doc{Summary: "Creates a user or changes its permissions.", Complexity: "O(n) for n rules",
					History: []string{"6.2.0: Added Pub/Sub channel patterns.", "7.0.0: Added selectors and key based permissions."}},
			},
			{
				Name: "USERS", Since: "6.0.0", Arity: 2, Flags: operator, Reply: "[bulk...]", Run: f.users,
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Lists the names of all users.", Complexity: "O(n) for n users"},
			},
			{
				Name: "WHOAMI", Since: "6.0.0", Arity: 2, Flags: everyone, Reply: "bulk | nil", Run: whoAmI,
				Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports},
				Doc:  command.Doc{Summary: "Returns the name of the connection's user.", Complexity: "O(1)"},
			},
		},
	}
	c.Group = command.Server
	for i := range c.Sub {
		c.Sub[i].Group = command.Server
	}
	return []command.Command{c}
}

func (f *family) cat(c *command.Ctx) {
	if len(c.Argv) > 3 {
		c.Fail(resp.ErrUnknownSubcommandOrArgs("acl", c.Argv[1]))
		return
	}
	if len(c.Argv) == 2 {
		c.Out.Array(len(command.CategoryNames))
		for _, name := range command.CategoryNames {
			c.Out.BulkString(name)
		}
		return
	}
	category := command.CategoryByName(c.Argv[2])
	if category == 0 {
		c.Fail(resp.ErrUnknownCategory(c.Argv[2]))
		return
	}
	m := c.Out.Defer()
	n := 0
	for _, cmd := range f.Table().All() {
		if cmd.Categories()&category != 0 {
			c.Out.BulkString(cmd.LowerName())
			n++
		}
	}
	c.Out.EndArray(m, n)
}

// userAllowance is the memory that all users together may take on any node, so that an operator can change permissions after
// clients have used up the reserve of a full one.
const userAllowance = 1 << 20

func (f *family) setUser(c *command.Ctx) {
	words := c.Redact(2, len(c.Argv))
	name := string(words[0])
	if !acl.ValidName(name) {
		c.Fail(resp.ErrUserName)
		return
	}
	rules := make([]string, len(words)-1)
	for i := range rules {
		rules[i] = string(words[1+i])
	}
	change, err := f.Users.SetUserIf(name, rules, func(growth int64) bool {
		held := f.Users.Bytes()
		return held+growth <= userAllowance || c.Headroom(held, growth) == growth
	})
	if errors.Is(err, acl.ErrNoRoom) {
		c.Fail(command.ErrClientState)
		return
	}
	switch e := err.(type) {
	case nil:
		f.Enforce(c, change)
		c.Out.OK()
	case *acl.RuleError:
		c.Fail(resp.Errorf("ERR Error in ACL SETUSER modifier '%s': %v", e.Rule, e.Why))
	default:
		c.Fail(resp.Errorf("ERR %v", err))
	}
}

func (f *family) delUser(c *command.Ctx) {
	names := c.Redact(2, len(c.Argv))
	for _, name := range names {
		if string(name) == acl.DefaultName {
			c.Fail(resp.ErrDefaultUser)
			return
		}
	}
	deleted := int64(0)
	for _, name := range names {
		if change, ok := f.Users.Delete(string(name)); ok {
			f.Enforce(c, change)
			deleted++
		}
	}
	c.Out.Int(deleted)
}

func (f *family) getUser(c *command.Ctx) {
	a := f.Users.Get(string(c.Redact(2, len(c.Argv))[0]))
	var u *acl.User
	if a != nil {
		u = a.User()
	}
	if u == nil {
		c.Out.Null()
		return
	}
	w := c.Out
	w.Map(3 + len(fieldsOf(u.Selectors()[0])))
	w.BulkString("flags")
	flags := u.Flags()
	w.Set(len(flags))
	for _, flag := range flags {
		w.BulkString(flag)
	}
	w.BulkString("passwords")
	passwords := u.Passwords()
	w.Array(len(passwords))
	for _, p := range passwords {
		w.BulkString(p)
	}
	selectors := u.Selectors()
	describe(w, selectors[0])
	w.BulkString("selectors")
	w.Array(len(selectors) - 1)
	for _, s := range selectors[1:] {
		w.Map(len(fieldsOf(s)))
		describe(w, s)
	}
}

// fieldsOf includes the databases only if they are restricted, because some Redis clients reject unknown fields.
func fieldsOf(s *acl.Selector) [][2]string {
	fields := [][2]string{{"commands", s.Commands()}, {"keys", s.Keys()}, {"channels", s.Channels()}}
	if !s.AllDatabases() {
		fields = append(fields, [2]string{"databases", s.Databases()})
	}
	return fields
}

func describe(w *resp.Writer, s *acl.Selector) {
	for _, field := range fieldsOf(s) {
		w.BulkString(field[0])
		w.BulkString(field[1])
	}
}

func (f *family) list(c *command.Ctx) {
	lines := f.Users.Lines()
	c.Out.Array(len(lines))
	for _, line := range lines {
		c.Out.BulkString(line)
	}
}

func (f *family) users(c *command.Ctx) {
	all := f.Users.Users()
	c.Out.Array(len(all))
	for _, u := range all {
		c.Out.BulkString(u.Name)
	}
}

func whoAmI(c *command.Ctx) {
	if a := c.Sess.Account(); a != nil {
		c.Out.BulkString(a.Name)
	} else {
		c.Out.Null()
	}
}

func (f *family) load(c *command.Ctx) {
	changes, err := f.Load()
	for _, change := range changes {
		f.Enforce(c, change)
	}
	if err != "" {
		c.Fail(err)
		return
	}
	c.Out.OK()
}

func (f *family) save(c *command.Ctx) {
	if err := f.Save(); err != "" {
		c.Fail(err)
		return
	}
	c.Out.OK()
}

const (
	passwordBits    = 256
	maxPasswordBits = 4096
)

func (f *family) genPass(c *command.Ctx) {
	bits := int64(passwordBits)
	if len(c.Argv) > 3 {
		c.Fail(resp.ErrUnknownSubcommandOrArgs("acl", c.Argv[1]))
		return
	}
	if len(c.Argv) == 3 {
		var ok bool
		if bits, ok = c.Int(2); !ok {
			return
		}
		if bits <= 0 || bits > maxPasswordBits {
			c.Fail(resp.ErrPasswordBits)
			return
		}
	}
	digits := (bits + 3) / 4
	raw := make([]byte, (digits+1)/2)
	f.Rand(raw)
	c.Out.BulkString(hex.EncodeToString(raw)[:digits])
}

// logged is how many entries ACL LOG shows when it is not told.
const logged = 10

func (f *family) log(c *command.Ctx) {
	count := int64(logged)
	if len(c.Argv) > 3 {
		c.Fail(resp.ErrUnknownSubcommandOrArgs("acl", c.Argv[1]))
		return
	}
	if len(c.Argv) == 3 {
		if command.Is(c.Argv[2], "RESET") {
			f.Log.Reset()
			c.Out.OK()
			return
		}
		var ok bool
		if count, ok = c.Int(2); !ok {
			return
		}
	}
	entries := f.Log.Entries(int(count))
	w := c.Out
	w.Array(len(entries))
	text := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
	}
	number := func(name string, value int64) {
		w.BulkString(name)
		w.Int(value)
	}
	for i := range entries {
		e := &entries[i]
		w.Map(10)
		number("count", e.Count)
		text("reason", e.Reason.String())
		text("context", e.Context.String())
		text("object", e.Object)
		text("username", e.User)
		w.BulkString("age-seconds")
		w.DoubleText(strconv.AppendFloat(nil, float64(c.Txn.Now()-e.UpdatedMs)/1000, 'g', 17, 64))
		text("client-info", e.Client)
		number("entry-id", e.ID)
		number("timestamp-created", e.CreatedMs)
		number("timestamp-last-updated", e.UpdatedMs)
	}
}

func (f *family) dryRun(c *command.Ctx) {
	defer c.Redact(4, len(c.Argv)) // the command's arguments may hold secrets
	a := f.Users.Get(string(c.Argv[2]))
	if a == nil || a.User() == nil {
		c.Fail(resp.Errorf("ERR User '%s' not found", c.Argv[2]))
		return
	}
	u, argv := a.User(), c.Argv[3:]
	cmd, refusal := f.Table().Find(argv)
	switch {
	case cmd == nil:
		c.Fail(resp.Errorf("ERR Command '%s' not found", argv[0]))
		return
	case refusal != "":
		c.Fail(refusal)
		return
	}
	var refs []command.KeyRef
	why, word := cmd.PermissionIn(c.Selection(), u, argv, &refs)
	var err resp.Error
	switch why {
	case acl.Allowed:
		c.Out.OK()
		return
	case acl.DeniedDatabase:
		err = resp.Errorf("NOPERM User %s has no permissions to access database %s", u.Name, argv[word])
	case acl.DeniedKey:
		err = resp.ErrNoPermKeyNamed(u.Name, string(argv[word]))
	case acl.DeniedChannel:
		err = resp.ErrNoPermChannelNamed(u.Name, string(argv[word]))
	default:
		err = resp.ErrNoPermCommand(u.Name, cmd.LowerName())
	}
	c.Out.BulkString(strings.TrimPrefix(string(err), resp.NoPerm+" "))
}

func help(c *command.Ctx) {
	c.Help(
		"CAT [<category>]",
		"    List the categories, or the commands of <category>.",
		"DELUSER <username> [<username> ...]",
		"    Delete users.",
		"DRYRUN <username> <command> [<arg> ...]",
		"    Check whether the user may run the command, without running it.",
		"GETUSER <username>",
		"    Return the rules of a user.",
		"GENPASS [<bits>]",
		"    Generate a random password of <bits> bits (default: 256).",
		"LIST",
		"    List all users as lines of an ACL file.",
		"LOAD",
		"    Read all users from the ACL file.",
		"LOG [<count> | RESET]",
		"    Show or clear the log of denied commands and logins.",
		"SAVE",
		"    Write all users into the ACL file.",
		"SETUSER <username> <attribute> [<attribute> ...]",
		"    Create or modify a user.",
		"USERS",
		"    List the names of all users.",
		"WHOAMI",
		"    Return the name of this connection's user.",
	)
}

// readsLog reports whether a call of ACL LOG leaves the log unchanged.
func readsLog(argv [][]byte) bool { return len(argv) == 2 || !command.Is(argv[2], "RESET") }
