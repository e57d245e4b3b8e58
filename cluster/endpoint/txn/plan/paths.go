package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
)

// setPaths splits JSON.MSET by key. The command changes nothing if any assignment is invalid, so each owner first makes a dry run.
// Assignments to one key stay in one call, because all paths refer to the document as it was before the command.
func (b *builder) setPaths(c Command) {
	const words = 3
	if len(c.Argv)%words != 1 {
		b.plan.Reply = fixed(errorReply(resp.ErrWrongArgs(c.Cmd.LowerName())))
		return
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
	var writes []txn.Op
	for _, part := range parts {
		b.probe(c.DB, true, "JSON.PEEKMSET", part[1:]...)
		writes = append(writes, b.newOp(c.DB, string(part[0]), part[1:]...))
	}
	b.planned(c, func(probed [][]byte) ([]txn.Op, merge) {
		if failure := firstError(probed); failure != nil {
			return nil, fixed(failure)
		}
		if number(sum(probed)) > b.maxBytes { // each owner has applied the command's own limits to one key only
			return nil, fixed(errorReply(ErrTooLarge))
		}
		return writes, func(replies [][]byte) []byte {
			if failure := firstError(replies); failure != nil {
				return failure
			}
			return replyOK
		}
	})
}

func firstError(replies [][]byte) []byte {
	if i := slices.IndexFunc(replies, isError); i >= 0 {
		return replies[i]
	}
	return nil
}
