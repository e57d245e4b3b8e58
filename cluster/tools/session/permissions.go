package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// ProbeKey is in no key group, and is not a key of an application.
const ProbeKey = " sextant-probe"

// inertCalls has a call without an effect for each command that a tool needs. A node checks the ACL before the arguments. The key of
// RESTORE depends on the node.
var inertCalls = map[string][]string{
	"client|pause": {"invalid"}, "cluster|archive": {"STATUS"}, "cluster|standby": {"STATUS"}, "flushall": {"invalid"},
	"function|flush": {"invalid"}, "function|list": {"invalid"}, "function|load": {""}, "keygroup|add": {" "}, "psync": {"?", "invalid"},
	"replconf": {"rdb-filter-only", ""}, // makes a node refuse the next PSYNC without a warning in its log
	"restore":  {"0", "", "REPLACE"}, "time": nil, "wait": {"invalid", "1"},
	"command|getkeysandflags": {"DEL", ProbeKey}, "cluster|shape": {"invalid"}, "del": {ProbeKey, ProbeKey + "2"}, // of two slots
	"command": nil, "exec": nil, "info": {"server"}, "role": nil, "select": {"0"},
}

// IfPresent marks a command for CheckPermissions that the run can do without, or may never send. A node may lack such a command,
// but the user must be allowed to run it where it exists.
func IfPresent(command string) string { return command + optionalMark }

const optionalMark = "?"

// loadCommands are those that a load still needs after it has deleted or overwritten keys.
var loadCommands = []string{"restore", "wait", "flushall"}

// CheckPermissions fails with a NOPERM error that names the rules that the user lacks on one of the nodes. commands are names as
// in an ACL rule, such as "client|pause". The check changes nothing. It covers a command without an entry in inertCalls only if
// the user may run MULTI and COMMAND INFO. If a node has renamed or disabled a command, the error is Unsupported; see IfPresent.
//
// If commands include "restore", a node that has keys to lose must not refuse loadCommands for any other reason either, such as
// the user's key patterns or a full disk.
func CheckPermissions(ctx context.Context, rs []*Remote, commands ...string) error {
	return OnAll(rs, func(_ int, r *Remote) (err error) {
		p := &permissionProbe{Remote: r.Clone()} // its connection ends within a transaction
		defer p.Disconnect()
		if slices.Contains(commands, "restore") {
			p.loadKey, err = p.keyAtRisk(ctx)
		}
		if err == nil {
			err = p.run(ctx, commands)
		}
		if err != nil || len(p.missing) == 0 {
			return cmp.Or(err, p.refusal)
		}
		slices.Sort(p.missing)
		return resp.Errorf("%s the user lacks %s", resp.NoPerm, strings.Join(slices.Compact(p.missing), " "))
	})
}

// keyAtRisk returns a key in the node's slots, or "" if the node has no data to lose.
func (r *Remote) keyAtRisk(ctx context.Context) (string, error) {
	info, err := r.Info(ctx, "INFO", "keyspace")
	if _, keys := Keyspace(info); keys == 0 {
		return "", err
	}
	nodes, err := r.Nodes(ctx)
	owned := Myself(nodes).Slots
	if owned.Empty() {
		return "", err
	}
	groups, err := r.KeyGroups(ctx)
	key := "0"
	for i := 1; !owned.Has(groups.OfString(key)); i++ {
		key = strconv.Itoa(i)
		if groups != nil {
			key = " " + key // no prefix has a space
		}
	}
	return key, err
}

// permissionProbe is the check of one node. One goroutine owns it.
type permissionProbe struct {
	*Remote
	loadKey string // if set, it replaces ProbeKey, and any refusal of loadCommands counts

	optional []string // see IfPresent

	missing []string // ACL rules
	refusal error    // the first one that no missing rule explains
}

func (p *permissionProbe) try(ctx context.Context, names []string, calls [][]string) error {
	replies, err := p.Exchange(ctx, ReplyTimeout, calls...)
	for i, v := range replies {
		switch code := ErrorCode(v.Err()); {
		case code == resp.NoPerm && strings.Contains(v.Text(), "'psync"): // some of our commands need it too
			p.missing = append(p.missing, "+psync")
		case code == resp.NoPerm && !strings.Contains(v.Text(), "to access"), // key patterns may cover the data, but not the probe
			code == "EXECABORT" && strings.Contains(v.Text(), resp.NoPerm):
			p.missing = append(p.missing, "+"+names[i])
		case Unsupported(v.Err()) && slices.Contains(p.optional, names[i]):
		case code == "ERR" && strings.HasPrefix(v.Text(), "ERR unknown command") && p.refusal == nil:
			p.refusal = resp.Errorf("ERR unknown command %s: the node lacks it, or rename-command hides it", strings.ToUpper(calls[i][0]))
		case code == "", code == "OOM", code == "ERR" && !Unsupported(v.Err()):
		case p.loadKey != "" && p.refusal == nil && slices.Contains(loadCommands, names[i]):
			p.refusal = fmt.Errorf("it would refuse a command: %s", Explain(v.Err()))
		}
	}
	return err
}

func (p *permissionProbe) run(ctx context.Context, commands []string) error {
	var names, others []string
	var calls [][]string
	for _, name := range commands {
		name, optional := strings.CutSuffix(name, optionalMark)
		if optional {
			p.optional = append(p.optional, name)
		}
		if args, ok := inertCalls[name]; ok {
			if name == "restore" {
				args = append([]string{cmp.Or(p.loadKey, ProbeKey)}, args...)
			}
			names, calls = append(names, name), append(calls, append(strings.Split(name, "|"), args...))
		} else {
			others = append(others, name)
		}
	}
	if err := p.try(ctx, names, calls); err != nil || len(others) == 0 {
		return err
	}
	table, err := p.Call(ctx, ReplyTimeout, append([]string{"COMMAND", "INFO"}, others...)...)
	if err == nil {
		if err = p.Do(ctx, "MULTI"); ErrorCode(err) != "" && slices.Contains(others, "multi") {
			return p.try(ctx, []string{"multi"}, [][]string{{"MULTI"}})
		}
	}
	if ErrorCode(err) != "" {
		return nil
	} else if err != nil {
		return fmt.Errorf("checking the permissions: %w", err)
	}
	names, calls = queuedCalls(others, table)
	return p.try(ctx, names, calls)
}

// queuedCalls returns a call with a valid arity for each command in the reply to COMMAND INFO for asked. It omits any that could end a
// transaction. A command that the reply lacks has no arguments.
func queuedCalls(asked []string, table resp.Value) (names []string, calls [][]string) {
	const name, arity, flags = 0, 1, 2
	for i, c := range table.Elems[:min(len(table.Elems), len(asked))] {
		if len(c.Elems) <= flags {
			names, calls = append(names, asked[i]), append(calls, strings.Split(asked[i], "|"))
			continue
		}
		argv, has := strings.Split(c.Elems[name].Text(), "|"), c.Elems[flags].Texts()
		if len(argv) == 1 && !slices.Contains(has, "write") && !slices.Contains(has, "readonly") {
			continue
		}
		for n := c.Elems[arity].Int; int64(len(argv)) < max(n, -n); {
			argv = append(argv, "1")
		}
		names, calls = append(names, c.Elems[name].Text()), append(calls, argv)
	}
	return names, calls
}

// PermissionAdvice returns the advice for an error of CheckPermissions.
func PermissionAdvice(err error) string {
	if Unsupported(err) {
		return "Nothing was changed. Remove the rename-command line, and restrict the command with an ACL instead."
	} else if ErrorCode(err) != resp.NoPerm {
		return "Nothing was changed."
	}
	return "Nothing was changed. Add the rules with ACL SETUSER, or log in as another user with --user."
}

// RequireCommands is CheckPermissions for a plan. It fails only if a command is denied or unknown, and leaves other failures to
// the plan's steps, which may wait for the node.
func RequireCommands(ctx context.Context, rs []*Remote, commands ...string) error {
	if err := CheckPermissions(ctx, rs, commands...); ErrorCode(err) == resp.NoPerm || Unsupported(err) {
		return Errorf(PermissionAdvice(err), "%v", err)
	}
	return nil
}
