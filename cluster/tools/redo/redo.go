// Package redo turns the commands of a continuous archive into steps on single slots, which a cluster with any shards and key
// groups can apply. Unlike an import, it cannot read the source, so it takes the operands of a command that spans slots from the
// target. It opens no connections.
package redo

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// Target is the cluster that a Replayer writes to. It must run commands as CLIENT IMPORT-STREAM does. Each call of Queue, Derive or
// Broadcast is one step. The steps of a command depend only on the command and the key groups, so a Target can number them to resume.
type Target interface {
	// Queue adds a write. The writes to one slot run in order. An error reply must fail this call or a later one.
	Queue(ctx context.Context, at slot.Slot, db int, argv []string) error
	// Derive adds the writes that build returns. build calls Read, so a Target that resumes must not call it for a step that it has
	// applied, and must commit the writes, atomically, before it sends a later step to any shard.
	Derive(ctx context.Context, at slot.Slot, db int, build func() ([][]string, error)) error
	// Broadcast adds a write for every shard.
	Broadcast(ctx context.Context, argv []string) error
	// Read runs a query after the earlier writes to a slot, and returns the replies to its reads. It sees expired keys, and fails
	// on an error reply.
	Read(ctx context.Context, at slot.Slot, db int, q Query) ([]resp.Value, error)
	// Ask runs commands without keys on any node, and returns error replies as values.
	Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error)
}

// Query is a group of reads. The writes before them may create temporary keys, which the writes after them delete.
type Query struct{ Before, Reads, After [][]string }

// Commands returns all commands in order.
func (q Query) Commands() [][]string { return slices.Concat(q.Before, q.Reads, q.After) }

// Replayer applies commands to a Target. One goroutine owns it.
type Replayer struct {
	target Target
	groups *slot.Groups
	table  split.Table
	// blessings says that the target can have blessed keys, so a copy must have that flag too.
	blessings bool
}

// New returns a Replayer for a target with the given key groups.
func New(ctx context.Context, target Target, groups *slot.Groups) (*Replayer, error) {
	r := &Replayer{target: target, groups: groups}
	commands, err := r.ask(ctx, "COMMAND")
	r.table = split.NewTable(commands)
	if _, known := r.table["BLESS|CHECK"]; known { // the cluster refuses it until all members know it
		_, refusal := r.ask(ctx, "BLESS", "SCAN", "0", "NO-EVICT", "COUNT", "1")
		r.blessings = refusal == nil
	}
	return r, err
}

func (r *Replayer) ask(ctx context.Context, argv ...string) (resp.Value, error) {
	replies, err := r.target.Ask(ctx, argv)
	if err != nil {
		return resp.Value{}, err
	}
	return replies[0], replies[0].Err()
}

// Apply replays a command whose name is in upper case.
func (r *Replayer) Apply(ctx context.Context, db int, argv []string) (err error) {
	if argv[0] == "SWAPDB" {
		return r.target.Broadcast(ctx, argv)
	}
	r.blessings = r.blessings || argv[0] == "BLESS"
	p := r.table.Plan(argv)
	switch {
	case p.Kind == split.ByKey:
	case p.Kind == split.SetPaths:
		p.Steps = r.mergeBySlot(p.Steps)
	case p.Kind == split.Compute:
		return r.compute(ctx, db, argv)
	case r.groups.OfString(p.From) == r.groups.OfString(p.To):
		p.Steps = []split.Step{{Key: p.From, Argv: argv}}
	case p.Kind == split.MoveKey:
		err = r.target.Derive(ctx, r.groups.OfString(p.To), db, func() ([][]string, error) {
			return r.onCopies(ctx, db, argv, p.To, []int{1}, nil)
		})
	case p.Kind == split.MoveElement:
		err = r.target.Derive(ctx, r.groups.OfString(p.To), db, func() ([][]string, error) {
			element, err := r.read(ctx, db, p.From, p.Peek)
			if err != nil {
				return nil, err
			} else if element[0].IsNull() {
				return nil, resp.Errorf("ERR %s: the target lacks the list %.100q", argv[0], p.From)
			}
			return [][]string{{p.Push, p.To, element[0].Text()}}, nil
		})
	}
	for i := 0; i < len(p.Steps) && err == nil; i++ {
		err = r.target.Queue(ctx, r.groups.OfString(p.Steps[i].Key), db, p.Steps[i].Argv)
	}
	return err
}

// read runs commands in the slot of a key.
func (r *Replayer) read(ctx context.Context, db int, key string, commands ...[]string) ([]resp.Value, error) {
	return r.target.Read(ctx, r.groups.OfString(key), db, Query{Reads: commands})
}

// mergeBySlot joins the arguments of the steps in each slot.
func (r *Replayer) mergeBySlot(steps []split.Step) (merged []split.Step) {
	index := map[slot.Slot]int{}
	for _, s := range steps {
		at := r.groups.OfString(s.Key)
		if i, ok := index[at]; ok {
			merged[i].Argv = append(merged[i].Argv, s.Argv[1:]...)
		} else {
			index[at], merged = len(merged), append(merged, s)
		}
	}
	return merged
}
