package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/store/stat"
)

// registerWorkload connects slot statistics and the command logs to their directives and to CONFIG RESETSTAT.
func (n *node) registerWorkload() {
	n.stats.Section("stats", "Stats", stat.Default).OnReset(n.workload.ResetSlots)
	n.workload.EnableSlots(n.cfg.Now().ClusterSlotStatsEnabled)
	config.Watch(n.cfg, func(v *config.Values) config.SlotStats { return v.ClusterSlotStatsEnabled }, n.workload.EnableSlots)
	config.Watch(n.cfg, func(v *config.Values) int64 { return v.CommandlogRequestLargerThan }, n.largeRequests.SetSlower)
	config.Watch(n.cfg, func(v *config.Values) int64 { return v.CommandlogLargeRequestMaxLen }, n.largeRequests.SetMaxLen)
	config.Watch(n.cfg, func(v *config.Values) int64 { return v.CommandlogReplyLargerThan }, n.largeReplies.SetSlower)
	config.Watch(n.cfg, func(v *config.Values) int64 { return v.CommandlogLargeReplyMaxLen }, n.largeReplies.SetMaxLen)
}
