package node

import (
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// localStateCommand returns CLUSTER LOCALSTATE, from which an entry node merges the replies that cover the whole cluster. n is nil for
// the documentation.
func localStateCommand(n *Node) command.Command {
	return command.Command{
		Container: "CLUSTER", Name: "LOCALSTATE", Since: "7.2.0", Group: command.Cluster, Arity: 3, Flags: command.Admin | command.Loading | command.Stale,
		Dist: dist.Spec{Traits: dist.Reports},
		Args: "(part=SLOTS|PATTERNS|HISTORY)", Reply: "[int...] | [bulk...]", Run: n.localState,
		Doc: command.Doc{Summary: "Returns this node's visible slots, subscribed patterns or replication history to the cluster endpoint. Only in Sextant.", Complexity: "O(N), N slots or patterns"},
	}
}

func (n *Node) localState(c *command.Ctx) {
	switch {
	case n.agent == nil:
		c.Fail(resp.ErrClusterDisabled)
	case command.Is(c.Argv[2], "SLOTS"):
		n.visibleSlots(c.Out)
	case command.Is(c.Argv[2], "PATTERNS"):
		patterns := n.channels.Patterns()
		c.Out.Array(len(patterns))
		for _, pattern := range patterns {
			c.Out.BulkString(pattern)
		}
	case command.Is(c.Argv[2], "HISTORY"):
		n.writeHistory(c.Out)
	default:
		c.Fail(resp.ErrSyntax)
	}
}

// visibleSlots writes the version of the slot map, the number of open slots, and the first and last slot of each owned range. It
// leaves the ranges out while the store shows other slots than the view.
func (n *Node) visibleSlots(out *resp.Writer) {
	v := n.agent.View()
	ranges := v.Nodes[v.Me].Ranges
	for _, r := range ranges {
		if hidden, ok := n.store.NextHidden(r.First); ok && hidden <= r.Last {
			ranges = nil
		}
	}
	if n.nextView.Load().SlotVer != v.SlotVer {
		ranges = nil
	}
	out.Array(2 + 2*len(ranges))
	out.Int(int64(v.SlotVer))
	out.Int(int64(len(v.OpenSlots)))
	for _, r := range ranges {
		out.Int(int64(r.First))
		out.Int(int64(r.Last))
	}
}

// writeHistory writes the shard's epoch, the id and end offset of the current and of the previous replication stream, and
// View.IntactSince. The array is empty unless this node is the primary of that epoch.
func (n *Node) writeHistory(out *resp.Writer) {
	v := n.agent.View()
	h, offset := n.repl.Stream.History()
	if next := n.nextView.Load(); !v.Leading || !next.Leading || next.MyEpoch != v.MyEpoch {
		out.Array(0)
		return
	}
	fields := []string{strconv.FormatUint(v.MyEpoch, 10), h.ID, strconv.FormatInt(offset, 10), h.ID2, strconv.FormatInt(h.Second-1, 10),
		strconv.FormatUint(v.IntactSince, 10)}
	out.Array(len(fields))
	for _, field := range fields {
		out.BulkString(field)
	}
}
