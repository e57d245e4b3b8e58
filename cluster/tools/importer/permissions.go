package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// ruleGroup is a set of ACL rules for the source's user that the same imports need.
type ruleGroup struct {
	rules  string
	when   string // needed, in the words of the manual
	needed func(*ImportOptions, *sourceShard) bool
	// otherwise is the warning for an import that may come to need the rules. If it is "", no other import is checked.
	otherwise string
}

// readRule is the only rule that is not a command.
const readRule = "%R~*"

// seriesRules allow the commands that read compaction rules.
const seriesRules = "+ts.info +ts.get"

// sourceRules defines the check, and a test keeps the table in the manual equal to it.
var sourceRules = []ruleGroup{
	{"+info +command +replconf +psync +function|list", "Always", func(*ImportOptions, *sourceShard) bool { return true }, ""},
	{"+cluster|nodes +cluster|info", "If the source is a cluster", func(_ *ImportOptions, s *sourceShard) bool { return s.clustered }, ""},
	{readRule + " +scan +exists +dump +pexpiretime +memory|usage +role +multi +exec", "Without `--no-verify`",
		func(o *ImportOptions, _ *sourceShard) bool { return !o.NoVerify },
		"the import will stop if it has to copy a key again, or if you request a verification"},
	{"+bless|get", "Without `--no-verify`, if the source has blessed keys",
		func(o *ImportOptions, s *sourceShard) bool { return !o.NoVerify && s.hasBlessedKeys }, ""},
	{"+select", "Without `--no-verify`, if the source has keys outside database 0",
		func(o *ImportOptions, s *sourceShard) bool { return !o.NoVerify && len(s.databases) > 1 },
		"the import will stop if it has to read a key outside database 0"},
	{"+type", "Without `--no-verify`, with `--skip-module-keys`",
		func(o *ImportOptions, _ *sourceShard) bool { return !o.NoVerify && o.Source.SkipModuleKeys }, ""},
	{seriesRules, "Without `--no-verify`, if the source has time series",
		func(o *ImportOptions, s *sourceShard) bool { return !o.NoVerify && s.hasSeries }, ""},
	{"+client|pause +client|unpause", "With `--cutover`; otherwise you can grant them until you send SIGUSR1",
		func(o *ImportOptions, _ *sourceShard) bool { return o.AutoCutover }, "a cutover will fail"},
	{"+ping +pubsub|numsub +client|no-touch", "Never", func(*ImportOptions, *sourceShard) bool { return false }, ""},
}

// checkSourcePermissions fails if the import needs a rule or a command that a source shard refuses.
func (im *importer) checkSourcePermissions(ctx context.Context) (warnings []string, _ error) {
	for _, source := range im.sources {
		var required []string
		for _, group := range sourceRules {
			if group.needed(&im.ImportOptions, source) {
				required = append(required, strings.Fields(group.rules)...)
			} else if group.otherwise != "" {
				if err := source.checkRules(ctx, strings.Fields(group.rules)); err != nil {
					warnings = append(warnings, fmt.Sprintf("%s: %v", group.otherwise, err))
				}
			}
		}
		if err := source.checkRules(ctx, required); err != nil {
			return nil, session.Errorf("Nothing was changed. The source's user is --from-user.", "the source cannot be imported: %v", err)
		}
	}
	return warnings, nil
}

func (s *sourceShard) checkRules(ctx context.Context, rules []string) error {
	var commands []string
	for _, rule := range rules {
		switch name := strings.TrimPrefix(rule, "+"); name {
		case readRule:
		case "function|list":
			commands = append(commands, session.IfPresent(name))
		default:
			commands = append(commands, name)
		}
	}
	if err := session.CheckPermissions(ctx, []*session.Remote{s.primary}, commands...); err != nil || !slices.Contains(rules, readRule) {
		return err
	}
	return s.checkReadable(ctx)
}

// checkReadable fails if the user's key patterns exclude a key. Narrower patterns than readRule may cover all keys, so it tries up to
// measuredKeys real ones.
func (s *sourceShard) checkReadable(ctx context.Context) error {
	defer s.primary.Disconnect()
	if err := s.primary.Do(ctx, "PEXPIRETIME", session.ProbeKey); session.ErrorCode(err) != resp.NoPerm {
		return nil
	}
	for _, db := range s.databases {
		for cursor, more, tried := "0", true, 0; more && tried < measuredKeys/len(s.databases); more = cursor != "0" {
			next, keys, err := scan(ctx, s.primary, db, cursor, &s.slots)
			if err != nil {
				return err
			}
			var commands [][]string
			for _, key := range keys {
				commands = append(commands, []string{"PEXPIRETIME", key.Name})
			}
			replies, err := s.primary.ExchangeIn(ctx, db, session.ReplyTimeout, commands...)
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(replies, func(v resp.Value) bool { return session.ErrorCode(v.Err()) == resp.NoPerm }); i >= 0 {
				return fmt.Errorf("%s: the user may not read the key %.100q, because it lacks %s", s.primary.Addr, keys[i].Name, readRule)
			}
			cursor, tried = next, tried+len(keys)
		}
	}
	return nil
}

// checkTargetPermissions covers the commands that an import needs only after it has emptied the target.
func (im *importer) checkTargetPermissions(ctx context.Context) error {
	commands := []string{"client|setname", "restore", "wait", "unlink", session.IfPresent("function|flush")}
	add := func(certain bool, names ...string) {
		for _, name := range names {
			if !certain {
				name = session.IfPresent(name)
			}
			commands = append(commands, name)
		}
	}
	add(im.hasLibraries, "function|load")
	add(!im.NoVerify, "scan", "dump", "pexpiretime", "time")
	_, rs := im.target.Primaries()
	if err := session.CheckPermissions(ctx, rs, commands...); err != nil {
		return session.Errorf(session.PermissionAdvice(err), "the target cannot be used: %v", err)
	}
	return nil
}
