package session

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// probeKey is in no key group, and is not a key of an application.
const probeKey = " sextant-probe"

// inertCalls has a call without an effect for each command that a tool needs. A node checks the ACL before the arguments.
var inertCalls = map[string][]string{
	"client|pause": {"invalid"}, "cluster|archive": {"STATUS"}, "cluster|standby": {"STATUS"}, "flushall": {"invalid"},
	"function|flush": {"invalid"}, "function|list": {"invalid"}, "function|load": {""}, "keygroup|add": {" "}, "psync": {"?", "invalid"},
	"replconf": {"rdb-filter-only", ""}, // makes a node refuse the next PSYNC without a warning in its log
	"restore":  {probeKey, "0", ""}, "time": nil, "wait": {"invalid", "1"},
	"command|getkeysandflags": {"DEL", probeKey},
}

// CheckPermissions fails with a NOPERM error that names the rules that the user lacks on one of the nodes. commands are names as
// in an ACL rule, such as "client|pause". The check changes nothing. It covers a command without an entry in inertCalls only if
// the user may run MULTI and COMMAND INFO.
func CheckPermissions(ctx context.Context, rs []*Remote, commands ...string) error {
	return OnAll(rs, func(_ int, r *Remote) error {
		probe := r.Clone() // its connection ends within a transaction
		defer probe.Disconnect()
		missing, err := probe.missingRules(ctx, commands)
		if err != nil || len(missing) == 0 {
			return err
		}
		slices.Sort(missing)
		return resp.Errorf("%s the user lacks %s", resp.NoPerm, strings.Join(slices.Compact(missing), " "))
	})
}

func (r *Remote) missingRules(ctx context.Context, commands []string) (missing []string, _ error) {
	try := func(names []string, calls [][]string) error {
		replies, err := r.Exchange(ctx, ReplyTimeout, calls...)
		for i, v := range replies {
			switch {
			case ErrorCode(v.Err()) != resp.NoPerm:
			case strings.Contains(v.Text(), "to access"): // the user's key patterns may cover the data, but not the probe
			case strings.Contains(v.Text(), "'psync"): // some of our commands need it too
				missing = append(missing, "+psync")
			default:
				missing = append(missing, "+"+names[i])
			}
		}
		return err
	}
	var names, others []string
	var calls [][]string
	for _, name := range commands {
		if args, ok := inertCalls[name]; ok {
			names, calls = append(names, name), append(calls, append(strings.Split(name, "|"), args...))
		} else {
			others = append(others, name)
		}
	}
	if err := try(names, calls); err != nil || len(others) == 0 {
		return missing, err
	}
	table, err := r.Call(ctx, ReplyTimeout, append([]string{"COMMAND", "INFO"}, others...)...)
	if err == nil {
		err = r.Do(ctx, "MULTI")
	}
	if ErrorCode(err) != "" {
		return missing, nil
	} else if err != nil {
		return nil, fmt.Errorf("checking the permissions: %w", err)
	}
	err = try(queuedCalls(table))
	return missing, err
}

// queuedCalls returns a call with a valid arity for each command in a reply to COMMAND INFO. It omits any that could end a transaction.
func queuedCalls(table resp.Value) (names []string, calls [][]string) {
	const name, arity, flags = 0, 1, 2
	for _, c := range table.Elems {
		if len(c.Elems) <= flags {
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

// PermissionAdvice is the advice for an error of CheckPermissions.
const PermissionAdvice = "Nothing was changed. Add the rules with ACL SETUSER, or log in as another user with --user."
