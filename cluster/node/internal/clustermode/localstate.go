package clustermode

import (
	"strconv"

	"github.com/sextantdb/sextant/cluster/endpoint/gather"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// localState describes this node to an entry node.
type localState struct {
	agent     *clusterAgent
	store     *store.Store
	stream    *journal.Stream
	channels  *channel.Registry
	scripts   *lua.Engine
	transfers *transfer.Engine
	origin    func() (id string, offset int64)
	groups    func() (digest uint64, ok bool)
}

// localStateCommand returns CLUSTER LOCALSTATE, from which an entry node merges the replies that cover the whole cluster. l is nil
// outside cluster mode.
func localStateCommand(l *localState) command.Command {
	return command.Command{
		Container: "CLUSTER", Name: "LOCALSTATE", Since: "7.2.0", Group: command.Cluster, Arity: 3, Flags: command.Admin | command.Loading | command.Stale,
		Dist: dist.Spec{Traits: dist.Reports},
		Args: "(part=SLOTS|PATTERNS|HISTORY|MOVING|SCRIPTS|RECEIPTS|LINEAGE)", Reply: "[int...] | [bulk...]", Run: l.run,
		Refine: func(argv [][]byte, flags command.Flags) command.Flags {
			if len(argv) == 3 && (command.Is(argv[2], "MOVING") || command.Is(argv[2], "LINEAGE")) {
				flags |= command.WholeDB
			}
			return flags
		},
		Doc: command.Doc{Summary: "Returns this node's visible slots, moving keys, received slots, subscribed patterns, loaded scripts or replication history to other nodes and tools. Only in Sextant.", Complexity: "O(N), N slots, keys, patterns or scripts"},
	}
}

func (l *localState) run(c *command.Ctx) {
	switch {
	case l == nil:
		c.Fail(resp.ErrClusterDisabled)
	case command.Is(c.Argv[2], "SLOTS"):
		l.visibleSlots(c.Out)
	case command.Is(c.Argv[2], "PATTERNS"):
		patterns := l.channels.Patterns()
		c.Out.Array(len(patterns))
		for _, pattern := range patterns {
			c.Out.BulkString(pattern)
		}
	case command.Is(c.Argv[2], "HISTORY"):
		l.writeHistory(c.Out)
	case command.Is(c.Argv[2], "MOVING"):
		l.writeMoving(c)
	case command.Is(c.Argv[2], "SCRIPTS"):
		digests := l.scripts.Loaded(maxCopiedScriptBytes)
		c.Out.Array(len(digests))
		for _, digest := range digests {
			c.Out.BulkString(digest)
		}
	case command.Is(c.Argv[2], "RECEIPTS"):
		writeWords(c.Out, l.transfers.Receipts().Words())
	case command.Is(c.Argv[2], "LINEAGE"):
		writeWords(c.Out, l.lineage(c.Txn))
	default:
		c.Fail(resp.ErrSyntax)
	}
}

func writeWords(out *resp.Writer, words []string) {
	out.Array(len(words))
	for _, word := range words {
		out.BulkString(word)
	}
}

// lineage returns the words of this node's topology.Lineage, or none unless it is a leading primary.
func (l *localState) lineage(t *store.Txn) []string {
	if !l.agent.View().Leading {
		return nil
	}
	current, offset := l.stream.History()
	history := topology.History{End: topology.StreamPosition{ID: current.ID, Offset: offset}}
	history.Origin.ID, history.Origin.Offset = l.origin()
	return new(l.transfers.Lineage(t, history)).Words()
}

// visibleSlots writes the version of the slot map, the number of open slots, and the first and last slot of each owned range. It
// leaves the ranges out while the store shows other slots than the view. A change of the key groups moves keys too, so it counts as
// an open slot, and then raises the version.
func (l *localState) visibleSlots(out *resp.Writer) {
	v := l.agent.View()
	ranges := v.Nodes[v.Me].Ranges
	for _, r := range ranges {
		if hidden, ok := l.store.NextHidden(r.First); ok && hidden <= r.Last {
			ranges = nil
		}
	}
	if l.agent.nextView.Load().SlotVer != v.SlotVer {
		ranges = nil
	}
	open := len(v.OpenSlots)
	if l.store.HasOtherGroups() {
		open++
	}
	out.Array(2 + 2*len(ranges))
	out.Int(int64(v.SlotVer) + int64(l.store.GroupsEpoch()))
	out.Int(int64(open))
	for _, r := range ranges {
		out.Int(int64(r.First))
		out.Int(int64(r.Last))
	}
}

// writeMoving writes what an entry node needs to count a moving key once.
func (l *localState) writeMoving(c *command.Ctx) {
	var open slot.Set
	for _, o := range l.agent.View().OpenSlots {
		if !l.store.Hidden(o.Slot) {
			open.Add(o.Slot)
		}
	}
	keys, refusal := gather.ListMovingKeys(c.Txn, l.store.Databases(), &open)
	if refusal != "" {
		c.Fail(refusal)
		return
	}
	c.Out.Array(2)
	if digest, ok := l.groups(); ok {
		c.Out.BulkUint(digest)
	} else {
		c.Out.BulkString("")
	}
	c.Out.Bulk(keys)
}

// writeHistory writes the shard's epoch, the id and end offset of the current and of the previous replication stream, and
// View.IntactSince. The array is empty unless this node is the primary of that epoch.
func (l *localState) writeHistory(out *resp.Writer) {
	v := l.agent.View()
	h, offset := l.stream.History()
	if next := l.agent.nextView.Load(); !v.Leading || !next.Leading || next.MyEpoch != v.MyEpoch {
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
