package clustermode

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

func (c *Mode) joinSearch() {
	c.shared.search = c.Search
	c.Search.Join(search.Cluster{
		Endpoint: c.endpoint, View: c.agent.View, NextView: c.agent.nextView.Load, Unconfirmed: c.ledger.UnconfirmedIn, Change: c.shared.changeIfWritable,
		Frozen:    func() slot.Set { return c.disp.FrozenSlots() },
		ScansWait: func() bool { return c.disp.HasExclusiveHold() },
		Committed: func() bool {
			if c.Shard.State().Strict {
				return c.Commits.Reached(commit.Committed)
			}
			return !c.Commits.Fsync() || c.Commits.Reached(commit.Synced)
		},
		RetryFor: func() time.Duration { return endpointSettings(c.Config.Now()).RetryFor },
		Users:    c.ACL,
		Groups:   c.groups.Digest,
		Approval: c.shared.approval,
		Find:     func(argv [][]byte) (*command.Command, resp.Error) { return c.table.FindJournaled(argv) },
		Refusal: func(s slot.Slot) resp.Error {
			if v := c.agent.Route(command.RouteQuery{Slot: s, Asking: true, Mono: int64(agent.BootTime())}); v.Kind == command.Refuse {
				return v.Err
			}
			return ""
		},
	})
}

// changeIfWritable replies with the text of an error, instead of running the edit, if the cluster's role refuses writes.
func (s *sharedState) changeIfWritable(ctx context.Context, edit func(*shared.Draft) []byte) ([]byte, resp.Error) {
	return s.change(ctx, func(d *shared.Draft) []byte {
		if !s.standby.RoleIn(d.State).Writable() {
			return []byte(resp.ErrStandby)
		}
		return edit(d)
	})
}
