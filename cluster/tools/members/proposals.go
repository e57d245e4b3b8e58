package members

import (
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// groupAdvice returns the commands that would keep the keys of cross-shard writes together, or nil. The finding itself names no
// prefix, because a user who may run INFO need not have access to the keys.
func groupAdvice(ctx context.Context, o *session.Observation, findings []health.Finding) []string {
	if !slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Code == health.WritesWithoutFsync.Code }) {
		return nil
	}
	var commands []string
	for id, r := range o.Remotes {
		if o.Vitals[id] == nil { // it has not answered
			continue
		}
		proposals, err := r.Call(ctx, session.QueryTimeout, "KEYGROUP", "PROPOSALS")
		if err != nil {
			break // each further refusal would add to an ACL LOG
		}
		for _, line := range proposals.Texts() {
			commands = append(commands, "KEYGROUP ADD "+keygroup.Typed(line))
		}
	}
	if commands == nil {
		return nil
	}
	slices.Sort(commands)
	return []string{keygroup.Irreversible + " To keep the keys of recent cross-shard writes together, run " + strings.Join(slices.Compact(commands), " and ")}
}
