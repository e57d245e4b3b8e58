package node

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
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
	config.Watch(n.cfg, func(v *Values) config.SlotStats { return v.ClusterSlotStatsEnabled }, n.workload.EnableSlots)
	config.Watch(n.cfg, func(v *Values) int64 { return v.CommandlogRequestLargerThan }, n.largeRequests.SetSlower)
	config.Watch(n.cfg, func(v *Values) int64 { return v.CommandlogLargeRequestMaxLen }, n.largeRequests.SetMaxLen)
	config.Watch(n.cfg, func(v *Values) int64 { return v.CommandlogReplyLargerThan }, n.largeReplies.SetSlower)
	config.Watch(n.cfg, func(v *Values) int64 { return v.CommandlogLargeReplyMaxLen }, n.largeReplies.SetMaxLen)
}
