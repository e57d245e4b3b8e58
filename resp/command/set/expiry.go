package set

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/command/internal/expiry"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// The commands for the expiry of members. They propagate their effect, with absolute times and without conditions.

var (
	wordSAddEx     = []byte("SADDEX")
	wordSPExpireAt = []byte("SPEXPIREAT")
	wordSPersist   = []byte("SPERSIST")
	wordPXAt       = []byte("PXAT")
	wordMembers    = []byte("MEMBERS")
)

// timeScale says how a command counts time.
type timeScale struct {
	unit     int64 // in milliseconds
	relative bool
}

func (s timeScale) base(c *command.Ctx) int64 {
	if s.relative {
		return c.Txn.Now()
	}
	return 0
}

func (f family) expiryCommands() []command.Command {
	const members = " (MEMBERS nummembers:int member...)"
	seconds, millis := timeScale{1000, true}, timeScale{1, true}
	unixSeconds, unixMillis := timeScale{1000, false}, timeScale{1, false}
	write := func(name string, arity int, args, summary string, run func(*command.Ctx)) command.Command {
		return command.Command{
			Name: name, Arity: arity, Flags: command.Write | command.Fast, Args: "key" + args + members, Reply: "[int...]", Run: run,
			Keys: []command.KeySpec{command.At(1, command.RW|command.Update)},
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: summary},
		}
	}
	expire := func(name, arg string, scale timeScale, summary string) command.Command {
		return write(name, -6, " "+arg+" [condition=NX|XX|GT|LT]", summary, func(c *command.Ctx) { f.sexpire(c, scale) })
	}
	read := func(name string, scale timeScale, summary string) command.Command {
		cmd := command.Command{
			Name: name, Arity: -5, Flags: command.ReadOnly | command.Fast, Args: "key" + members, Reply: "[int...]",
			Run:  func(c *command.Ctx) { sttl(c, scale) },
			Keys: []command.KeySpec{command.At(1, command.RO|command.ReadsValue)},
			Doc:  command.Doc{Summary: summary},
		}
		if scale.relative {
			cmd.Tips = []string{"nondeterministic_output"}
		}
		return cmd
	}
	add := write("SADDEX", -5,
		" [condition=MNX|MXX] [expiration=EX seconds:int|PX milliseconds:int|EXAT unix-time-seconds:time|PXAT unix-time-milliseconds:time|KEEPTTL]",
		"Adds members to a set and sets their expiry, on request only if none or all of them exist.", f.saddex)
	add.Flags, add.Reply = add.Flags|command.DenyOOM, "int"
	entries := []command.Command{
		add,
		expire("SEXPIRE", "seconds:int", seconds, "Expires set members after a number of seconds."),
		expire("SPEXPIRE", "milliseconds:int", millis, "Expires set members after a number of milliseconds."),
		expire("SEXPIREAT", "unix-time-seconds:time", unixSeconds, "Expires set members at a Unix time in seconds."),
		expire("SPEXPIREAT", "unix-time-milliseconds:time", unixMillis, "Expires set members at a Unix time in milliseconds."),
		write("SPERSIST", -5, "", "Removes the expiry of set members.", f.spersist),
		read("STTL", seconds, "Returns the time to live of set members in seconds."),
		read("SPTTL", millis, "Returns the time to live of set members in milliseconds."),
		read("SEXPIRETIME", unixSeconds, "Returns the Unix times in seconds at which set members expire."),
		read("SPEXPIRETIME", unixMillis, "Returns the Unix times in milliseconds at which set members expire."),
	}
	for i := range entries {
		entries[i].Since, entries[i].Level, entries[i].Doc.Complexity = "8.12.0", feature.Release012, "O(n) for n members"
		entries[i].ElementLast = true
	}
	return entries
}

func sttl(c *command.Ctx, scale timeScale) {
	s, ok := open(c, c.Argv[1])
	if !ok {
		return
	}
	members, ok := parseMembers(c)
	if !ok {
		return
	}
	c.Out.Array(len(members))
	for _, m := range members {
		at, exists := s.ExpiresAt(m)
		c.Out.Int(expiry.Remaining(at, exists, scale.base(c), scale.unit))
	}
}

// findParsed finds the set of a command that checks the type of its key before its arguments. parse returns the members. If ok is
// false, the call has been answered.
func findParsed(c *command.Ctx, parse func() ([][]byte, bool)) (entry store.Entry, members [][]byte, ok bool) {
	entry, found := c.Write(c.Argv[1])
	if !c.Typed(entry, found, value.Set) {
		return entry, nil, false
	}
	members, ok = parse()
	if !ok {
		return entry, nil, false
	}
	if found && entry.FieldsDue() {
		entry, found = find(c, c.Argv[1], members)
	}
	if !found {
		expiry.AnswerMissing(c, members)
	}
	return entry, members, found
}

func (f family) sexpire(c *command.Ctx, scale timeScale) {
	var call expireCall
	entry, members, ok := findParsed(c, func() ([][]byte, bool) { return call.parse(c, scale) })
	if !ok {
		return
	}
	key, past := c.Argv[1], c.ExpiresAtOnce(call.at)
	e := f.change(c, key, entry, true)
	var changed [][]byte
	c.Out.Array(len(members))
	for i, m := range members {
		switch has, exists := e.ExpiresAt(m); {
		case !exists:
			c.Out.Int(expiry.Missing)
			continue
		case !call.condition.Allows(has == 0, has, call.at):
			c.Out.Int(expiry.Refused)
			continue
		case past:
			e.Remove(m)
			c.Out.Int(expiry.Deleted)
		default:
			e.put(m, call.at)
			c.Out.Int(expiry.Done)
		}
		changed = expiry.AppendFirst(changed, members[i:])
	}
	switch {
	case changed == nil:
	case past:
		expiredAtOnce(c, key, &e, changed)
	default:
		save(c, key, &e)
		c.NotifyElements(command.EventSet, "sexpire", key, changed...)
		propagateMembers(c, changed, wordSPExpireAt, key, expiry.ScratchInt(c, call.at))
	}
}

// expiredAtOnce saves a set from which a time in the past has removed members.
func expiredAtOnce(c *command.Ctx, key []byte, e *edit, members [][]byte) {
	save(c, key, e)
	c.NotifyElements(command.EventSet, "srem", key, members...)
	if e.Len() == 0 {
		c.Notify(command.EventGeneric, "del", key)
	}
	propagateRemoval(c, key, members)
}

func (f family) spersist(c *command.Ctx) {
	entry, members, ok := findParsed(c, func() ([][]byte, bool) { return parseMembers(c) })
	if !ok {
		return
	}
	key := c.Argv[1]
	e := f.change(c, key, entry, true)
	var changed [][]byte
	c.Out.Array(len(members))
	for i, m := range members {
		switch has, exists := e.ExpiresAt(m); {
		case !exists:
			c.Out.Int(expiry.Missing)
		case has == 0:
			c.Out.Int(expiry.Permanent)
		default:
			e.put(m, 0)
			changed = expiry.AppendFirst(changed, members[i:])
			c.Out.Int(expiry.Done)
		}
	}
	if changed != nil {
		save(c, key, &e)
		c.NotifyElements(command.EventSet, "spersist", key, changed...)
		propagateMembers(c, changed, wordSPersist, key)
	}
}

func (f family) saddex(c *command.Ctx) {
	var call addCall
	if !call.parse(c) {
		return
	}
	key, members := c.Argv[1], call.members
	entry, found := find(c, key, members)
	if !c.Typed(entry, found, value.Set) {
		return
	}
	e := f.change(c, key, entry, found)
	if !call.allows(&e.SetView) {
		c.Out.Int(0)
		return
	}
	past := call.at != 0 && c.ExpiresAtOnce(call.at)
	if !found && !past {
		e.Expect(members[0], len(members))
	}
	var changed [][]byte
	for i, m := range members {
		var differs bool
		switch {
		case past:
			differs = e.Remove(m)
		case call.keep:
			differs = e.Add(m)
		default:
			was, added := e.put(m, call.at)
			differs = added || was != call.at
		}
		if differs {
			changed = expiry.AppendFirst(changed, members[i:])
		}
	}
	c.Out.Int(int64(min(len(changed), 1)))
	switch {
	case changed == nil:
	case past:
		expiredAtOnce(c, key, &e, changed)
	default:
		save(c, key, &e)
		c.NotifyElements(command.EventSet, "sadd", key, changed...)
		if call.at != 0 {
			c.NotifyElements(command.EventSet, "sexpire", key, changed...)
		}
		propagateAdd(c, key, call.at, changed)
	}
}

// propagateAdd propagates that the set has members with an expiry time, 0 for never.
func propagateAdd(c *command.Ctx, key []byte, at int64, members [][]byte) {
	switch {
	case c.Effects.Off:
	case at == 0:
		propagateMembers(c, members, wordSAddEx, key)
	default:
		propagateMembers(c, members, wordSAddEx, key, wordPXAt, expiry.ScratchInt(c, at))
	}
}

// propagateMembers propagates the command that consists of head and the MEMBERS argument.
func propagateMembers(c *command.Ctx, members [][]byte, head ...[]byte) {
	var room [8][]byte
	argv := append(append(room[:0], head...), wordMembers, expiry.ScratchInt(c, int64(len(members))))
	c.PropagateAs(append(argv, members...)...)
}
