package endpoint

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// place says where a command runs if no handler takes it over.
type place uint8

const (
	onEntry   place = iota // it concerns the connection or the entry node
	onOwner                // on the owner of its slot, or of slot 0 if the call has no keys
	onShards               // it concerns all shards, so without a handler it needs a single shard
	inSession              // it changes transaction state, which is kept on the entry node
	nowhere
)

// plan is how the endpoint treats a command. It derives from Command.Dist at startup.
type plan struct {
	place    place
	handler  Handler    // takes it over outside transactions
	refusal  resp.Error // of a command that runs nowhere
	read     bool       // see isRead
	inPlace  bool       // the entry node may run it without a link if it owns the slot
	stateful bool       // it changes the connection, so it cannot be part of a forwarded transaction

	publishing publishing
	counting   counting

	// Only on the reader port.
	anyCopy      bool             // a replica may run it
	readOnlyForm *command.Command // of a command that runs a script
}

// debugProtocol is the plan of DEBUG PROTOCOL, whose reply may be a push that a link would not recognize as a reply.
var debugProtocol = plan{place: onEntry, stateful: true}

func (e *Endpoint) planOf(cmd *command.Command, argv [][]byte) *plan {
	if cmd.Flags&command.Protected != 0 && len(argv) > 1 && command.Is(argv[1], "PROTOCOL") {
		return &debugProtocol
	}
	return &e.plans[cmd.ID()]
}

func (c *conn) planOf(cmd *command.Command, argv [][]byte) *plan {
	if c.reader == nil {
		return c.loop.e.planOf(cmd, argv)
	}
	p := &c.loop.e.readPlans[cmd.ID()]
	if p.place == onEntry && cmd.Dist.ReportsIf != nil && !cmd.Dist.ReportsIf(argv) {
		return &refusedForReaders
	}
	return p
}

func (e *Endpoint) planFor(cmd *command.Command) plan {
	d := &cmd.Dist
	p := plan{handler: e.handlers[StrategyOf(cmd)], read: isRead(cmd), stateful: d.Has(dist.Local), publishing: publishingOf(cmd), counting: countingOf(cmd)}
	switch d.Place {
	case dist.Entry, dist.OnlyShard:
	case dist.Owner:
		p.place, p.inPlace = onOwner, cmd.Flags&(command.RunsScript|command.PubSub) == 0
	case dist.Transaction:
		p.place = inSession
	case dist.ClusterPort:
		p.place, p.refusal = nowhere, resp.ErrClusterDisabled // clients detect a standalone server by this text
	case dist.NodePort:
		p.place = nowhere
		p.refusal = resp.Errorf("ERR '%s' concerns one node, so it is not available on the cluster endpoint. Use the node's own port.", cmd.LowerName())
	case dist.AnyShard:
		p.place = onOwner
		fallthrough
	default:
		if p.handler == nil && cmd.Run != nil {
			p.place, p.refusal = nowhere, resp.Errorf("ERR '%s' is not implemented on the cluster endpoint", cmd.LowerName())
			return p
		}
	}
	if d.Has(dist.Sharded) {
		p.place = onShards
	}
	return p
}

func errNeedsOneShard(cmd *command.Command) resp.Error {
	return resp.Errorf("ERR '%s' covers all shards, so it is not available here while the cluster has several", cmd.LowerName())
}
