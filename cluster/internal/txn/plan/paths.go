package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// setPaths splits JSON.MSET by key. The command changes nothing if any assignment is invalid, so each owner first makes a dry run.
// Assignments to one key stay in one call, because all paths refer to the document as it was before the command.
func (b *builder) setPaths(c Command) merge {
	const words = 3
	if len(c.Argv)%words != 1 {
		return fixed(errorReply(resp.ErrWrongArgs(c.Cmd.LowerName())))
	}
	var parts [][][]byte
	partOf := map[string]int{}
	for assignment := range slices.Chunk(c.Argv[1:], words) {
		i, found := partOf[string(assignment[0])]
		if !found {
			i, parts = len(parts), append(parts, [][]byte{c.Argv[0]})
			partOf[string(assignment[0])] = i
		}
		parts[i] = append(parts[i], assignment...)
	}
	var guard txn.Guard
	for _, part := range parts {
		guard.Reads = append(guard.Reads, b.probe(c.DB, false, "JSON.PEEKMSET", part[1:]...))
		guard.Writes = append(guard.Writes, b.run(c, b.groups.Of(part[1]), part))
	}
	b.plan.Unit.Guards = append(b.plan.Unit.Guards, guard)
	return func(replies [][]byte) []byte {
		for _, i := range slices.Concat(guard.Reads, guard.Writes) {
			if isError(replies[i]) {
				return replies[i]
			}
		}
		return replyOK
	}
}

// writeSet is what the commands of a transaction may have changed so far. It ignores databases.
type writeSet struct {
	counted int // the number of commands that it covers
	keys    map[string]bool
	slots   slot.Set // of scripts, which may use undeclared keys
}

// overlaps reports whether one of the earlier commands may change a key of c.
// The previous call's slice must be a prefix of earlier.
func (w *writeSet) overlaps(earlier []Command, c Command) bool {
	if w.keys == nil {
		w.keys = map[string]bool{}
	}
	for _, e := range earlier[w.counted:] {
		if !e.writes() {
			continue
		}
		for _, key := range keysOf(e) {
			if w.keys[string(e.Argv[key.Index])] = true; e.runsScript() {
				w.slots.Add(e.slot(key))
			}
		}
	}
	w.counted = len(earlier)
	return slices.ContainsFunc(keysOf(c), func(key command.KeyRef) bool {
		return w.keys[string(c.Argv[key.Index])] || w.slots.Has(c.slot(key))
	})
}
