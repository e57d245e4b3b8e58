package endpoint

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// place says where a command runs.
type place uint8

const (
	onEntry   place = iota // it concerns the connection or the entry node
	onOwner                // on the owner of its slot, or of slot 0 if the call has no keys
	onShards               // it concerns all shards, so without a handler it needs a single shard
	inSession              // it changes transaction state, which is kept on the entry node
	nowhere
)

// plan is how the endpoint treats a command.
type plan struct {
	place    place
	handler  Handler    // takes it over outside transactions
	refusal  resp.Error // of a command that runs nowhere
	read     bool       // see isRead
	inPlace  bool       // the entry node may run it without a link if it owns the slot
	stateful bool       // it changes the connection, so it cannot be part of a forwarded transaction
}

// debugProtocol is the plan of DEBUG PROTOCOL, whose reply may be a push that a link would not recognize as a reply.
var debugProtocol = plan{place: onEntry, stateful: true}

func (e *Endpoint) planOf(cmd *command.Command, argv [][]byte) *plan {
	if cmd.Flags&command.Protected != 0 && len(argv) > 1 && command.Is(argv[1], "PROTOCOL") {
		return &debugProtocol
	}
	return &e.plans[cmd.ID()]
}

func (e *Endpoint) planFor(cmd *command.Command) plan {
	p := plan{handler: e.handlers[cmd.FullName()], read: isRead(cmd)}
	top := cmd
	if cmd.Parent() != nil {
		top = cmd.Parent()
	}
	keyed := cmd.HasKeys() && cmd.Flags&(command.Unlocked|command.WhileSubscribed) == 0
	switch p.refusal = refusalOf(top, cmd); {
	case p.refusal != "":
		p.place = nowhere
	case cmd.Group == command.Transactions:
		p.place = inSession
	case keyed:
		p.place = onOwner
		p.inPlace = cmd.Flags&(command.RunsScript|command.PubSub) == 0
	case cmd.Name == "HELP":
	case top.Name == "HIMPORT":
		p.stateful = true
	case cmd.Name == "DEBUG", top.Name == "HOTKEYS":
		p.place = onShards
	case cmd.Categories()&command.CatKeyspace != 0, cmd.Flags&command.Write != 0, top.Group == command.Scripting, isWait(cmd):
		p.place = onShards
	default:
		p.stateful = top.Name != "PING" && (cmd.Flags&command.WhileSubscribed != 0 || top.Name == "CLIENT" || cmd.Flags&command.NoAuth != 0)
	}
	return p
}

// refusalOf returns why a command cannot work on the endpoint, or "".
func refusalOf(top, cmd *command.Command) resp.Error {
	if top.Group == command.Cluster || top.Name == "TRIMSLOTS" {
		return resp.ErrClusterDisabled // clients detect a standalone server by this text
	}
	switch cmd.FullName() {
	case "SYNC", "PSYNC", "REPLCONF", "REPLICAOF", "SLAVEOF", "FAILOVER", "SHUTDOWN", "MONITOR", "SCRIPT|DEBUG",
		"CLIENT|IMPORT-SOURCE", "CLIENT|IMPORT-STREAM":
		return resp.Errorf("ERR '%s' concerns one node, so it is not available on the cluster endpoint. Use the node's own port.", cmd.LowerName())
	}
	return ""
}

func errNeedsOneShard(cmd *command.Command) resp.Error {
	return resp.Errorf("ERR '%s' covers all shards, so it is not available here while the cluster has several", cmd.LowerName())
}
