package node

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/node/internal/workload"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/stat"
)

// withWorkloadCommands adds HOTKEYS and CLUSTER SLOT-STATS to a server's families.
func withWorkloadCommands(r *workload.Recorder, families [][]command.Command) [][]command.Command {
	for _, family := range families {
		for i := range family {
			if c := &family[i]; c.Name == "CLUSTER" {
				c.Sub = append(c.Sub, r.SlotStatsCommand())
				slices.SortFunc(c.Sub, func(a, b command.Command) int { return strings.Compare(a.Name, b.Name) })
			}
		}
	}
	return append(families, []command.Command{r.HotKeysCommand()})
}

// registerWorkload connects slot statistics and the command logs to their directives and to CONFIG RESETSTAT.
func (n *Node) registerWorkload() {
	if n.agent != nil {
		n.workload.View = n.agent.View
	}
	n.stats.Section("stats", "Stats", stat.Default).OnReset(n.workload.ResetSlots)
	n.workload.EnableSlots(n.cfg.Now().ClusterSlotStatsEnabled)
	n.cfg.OnChange(func(_, v *Values) error {
		n.workload.EnableSlots(v.ClusterSlotStatsEnabled)
		return nil
	}, "cluster-slot-stats-enabled")
	n.cfg.OnChange(func(_, v *Values) error {
		n.largeRequests.SetSlower(v.CommandlogRequestLargerThan)
		n.largeRequests.SetMaxLen(v.CommandlogLargeRequestMaxLen)
		n.largeReplies.SetSlower(v.CommandlogReplyLargerThan)
		n.largeReplies.SetMaxLen(v.CommandlogLargeReplyMaxLen)
		return nil
	}, "commandlog-request-larger-than", "commandlog-large-request-max-len", "commandlog-reply-larger-than", "commandlog-large-reply-max-len")
}
