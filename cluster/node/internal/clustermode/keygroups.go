package clustermode

import (
	"context"
	"strings"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

func (c *Mode) newKeyGroups() *registry.Service {
	primary := &transferShard{agent: c.agent, shard: c.Shard, repl: c.Repl, commits: c.Commits}
	service := registry.New(registry.Deps{
		Store: c.Store, Configured: c.Config.Now().ClusterKeyGroups, View: c.agent.nextView.Load,
		Change: func(ctx context.Context, edit func(*shared.Draft) []byte) shared.Outcome {
			return c.shared.replica.Load().Change(ctx, edit)
		},
		Approval:     func(call *command.Ctx) func(context.Context) resp.Error { return c.shared.approval(call) },
		Commit:       func(ctx context.Context) bool { return primary.Commit(ctx, false) },
		Migrating:    func() bool { return c.transfers.Busy() },
		Archived:     func() bool { _, registered := c.feed.Lag(); return registered },
		Standby:      func() bool { return !c.standby.Writable() },
		Mover:        func() registry.Mover { return c.transfers },
		IndexBytes:   c.Search.DocumentBytes,
		ScheduleSave: func() { c.Files.ScheduleSave() },
		Loading:      c.Shard.Filling, Spawn: c.Spawn,
		Installed: func(g *slot.Groups) {
			c.ledger.SetGroups(g)
			c.Log.Info("The key groups are now [{groups}]", zap.String("groups", strings.Join(g.Lines(), ", ")))
		},
		WasSharded: func() bool { return c.shape.WasSharded() },
		Report:     c.endpoint.ReportScripts,
	})
	c.endpoint.HandleScriptReports(service.TakeReport)
	return service
}

// slotConflict returns why a client may not reassign or open slots now. A key-by-key migration that has begun may finish.
func (c *Mode) slotConflict(slots *slot.Set) resp.Error {
	if refusal := c.groups.RefuseMove(); refusal != "" && len(c.agent.View().OpenSlots) == 0 {
		return refusal
	}
	return c.transfers.Conflict(slots)
}
