// Package redo turns the commands of a continuous archive into steps on single slots, which a cluster with any shards and key
// groups can apply. Unlike an import, it cannot read the source, so it takes the operands of a command that spans slots from the
// target. It opens no connections.
package redo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/tools/follow/replay"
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
	// Read runs commands after the earlier writes to a slot. It sees expired keys, and fails on an error reply.
	Read(ctx context.Context, at slot.Slot, db int, commands ...[]string) ([]resp.Value, error)
	// Ask runs commands without keys on any node, and returns error replies as values.
	Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error)
}

// Replayer applies commands to a Target. One goroutine owns it.
type Replayer struct {
	target Target
	groups *slot.Groups
	table  replay.Table
	specs  keySpecs
}

// New returns a Replayer for a target with the given key groups.
func New(ctx context.Context, target Target, groups *slot.Groups) (*Replayer, error) {
	r := &Replayer{target: target, groups: groups}
	commands, err := r.ask(ctx, "COMMAND")
	r.table, r.specs = replay.NewTable(commands), newKeySpecs(commands)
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
	name, args := argv[0], argv[1:]
	at := r.table[name]
	if at == 0 && len(args) > 0 {
		at = r.table[name+"|"+strings.ToUpper(args[0])]
	}
	if name == "RESTORE-ASKING" { // the target must not take it for its own migration
		argv = append([]string{"RESTORE"}, args...)
	}
	if at > 0 && at < len(argv) {
		return r.target.Queue(ctx, r.groups.OfString(argv[at]), db, argv)
	}
	queue := func(argv ...string) {
		if err == nil {
			err = r.target.Queue(ctx, r.groups.OfString(argv[1]), db, argv)
		}
	}
	switch n := len(args); {
	case name == "DEL" || name == "UNLINK":
		for _, key := range args {
			queue("UNLINK", key)
		}
	case (name == "MSET" || name == "MSETNX") && n%2 == 0: // a command without an effect is not in the log
		for pair := range slices.Chunk(args, 2) {
			queue("SET", pair[0], pair[1])
		}
	case name == "JSON.MSET" && n%3 == 0:
		for _, part := range r.splitBySlot(name, args, 3) {
			queue(part...)
		}
	case name == "SWAPDB":
		return r.target.Broadcast(ctx, argv)
	case n < 2 || !slices.Contains(moves, name):
		return r.applyStore(ctx, db, argv)
	case r.groups.OfString(args[0]) == r.groups.OfString(args[1]):
		queue(argv...)
	case name == "SMOVE" && n == 3:
		queue("SADD", args[1], args[2])
		queue("SREM", args[0], args[2])
	case name == "RPOPLPUSH":
		return r.Apply(ctx, db, []string{"LMOVE", args[0], args[1], "RIGHT", "LEFT"})
	case name == "LMOVE" && n == 4:
		pop, index := listEnd(args[2])
		push, _ := listEnd(args[3])
		err = r.target.Derive(ctx, r.groups.OfString(args[1]), db, func() ([][]string, error) {
			element, err := r.target.Read(ctx, r.groups.OfString(args[0]), db, []string{"LINDEX", args[0], index})
			if err != nil {
				return nil, err
			} else if element[0].IsNull() {
				return nil, fmt.Errorf("LMOVE: the target lacks the list %.100q", args[0])
			}
			return [][]string{{push + "PUSH", args[1], element[0].Text()}}, nil
		})
		queue(pop+"POP", args[0])
	default: // RENAME or RENAMENX
		err = r.runOnCopies(ctx, db, argv, args[1], []int{1}, nil)
		queue("UNLINK", args[0])
	}
	return err
}

// moves are the commands that write both their first and their second key.
var moves = []string{"SMOVE", "LMOVE", "RPOPLPUSH", "RENAME", "RENAMENX"}

// listEnd returns the first letter of the commands for the end of a list that LMOVE calls LEFT or RIGHT, and its index.
func listEnd(word string) (letter, index string) {
	if strings.EqualFold(word, "LEFT") {
		return "L", "0"
	}
	return "R", "-1"
}

// splitBySlot returns one command for each slot. args consists of groups of width words that start with a key.
func (r *Replayer) splitBySlot(name string, args []string, width int) (parts [][]string) {
	index := map[slot.Slot]int{}
	for words := range slices.Chunk(args, width) {
		at := r.groups.OfString(words[0])
		if _, ok := index[at]; !ok {
			index[at], parts = len(parts), append(parts, []string{name})
		}
		parts[index[at]] = append(parts[index[at]], words...)
	}
	return parts
}
