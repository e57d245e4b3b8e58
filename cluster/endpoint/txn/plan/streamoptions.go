package plan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// streamOptions describes the arguments of XREAD or XREADGROUP before STREAMS. Absent ones are 0.
type streamOptions struct {
	groupAt, timeoutAt int // indexes in argv
	maxCount, maxSize  int64
	others             [][]byte // the command up to STREAMS, without MAXCOUNT and MAXSIZE
}

func streamOptionsOf(c Command, keys []command.KeyRef) (o streamOptions) {
	for i, end := 0, keys[0].Index-1; i < end; i++ {
		switch word := c.Argv[i]; {
		case command.Is(word, "MAXCOUNT"):
			i++
			o.maxCount, _ = value.ParseInt(c.Argv[i])
		case command.Is(word, "MAXSIZE"):
			i++
			o.maxSize, _ = value.ParseInt(c.Argv[i])
		case command.Is(word, "GROUP"):
			o.others = append(o.others, c.Argv[i:i+3]...)
			o.groupAt, i = i+1, i+2
		case command.Is(word, "BLOCK"):
			o.timeoutAt = i + 1
			fallthrough
		default:
			o.others = append(o.others, word)
		}
	}
	return o
}

// limited reports whether a limit covers all streams together.
func (o streamOptions) limited() bool { return o.maxCount > 0 || o.maxSize > 0 }

// sizeLimit returns the option, if one is needed, that keeps the streams of a limited read within readBytes together. It leaves
// half of readBytes for the last entry of each stream, which can exceed MAXSIZE.
func (o streamOptions) sizeLimit(readBytes int64, streams int) [][]byte {
	share := max(readBytes/2/int64(streams), 1)
	if !o.limited() || o.maxSize > 0 && o.maxSize <= share {
		return nil
	}
	return [][]byte{[]byte("MAXSIZE"), decimal(share)}
}

// truncate cuts the replies for single streams at the entry where one server would stop. It also returns the entries left in each.
func (o streamOptions) truncate(replies [][]byte) (kept [][]byte, counts []int64) {
	const openHeader = len("*0\r\n") // of an aggregate whose length is not known yet
	var total int64
	reached := func(size int) bool {
		return total > 0 && (total == o.maxCount || o.maxSize > 0 && int64(size) >= o.maxSize)
	}
	size := openHeader
	for _, reply := range replies {
		if reached(size) {
			break
		}
		n := 0
		if !IsNull(reply) {
			_, stream := cutHeader(reply)
			if reply[0] == '*' { // RESP2 has a pair for each stream
				_, stream = cutHeader(stream)
			}
			_, list := cutValue(stream)
			head := reply[:len(reply)-len(list)] // its outer header is as long as the list's open one
			_, entries := cutHeader(list)
			rest := entries
			for ; len(rest) > 0 && (n == 0 || !reached(size+len(head)+len(entries)-len(rest))); n, total = n+1, total+1 {
				_, rest = cutValue(rest)
			}
			reply = slices.Concat(head, header('*', n), entries[:len(entries)-len(rest)])
			size += len(reply) - openHeader
		}
		kept, counts = append(kept, reply), append(counts, int64(n))
	}
	return kept, counts
}

// withCounts replaces the limits in the reads of single streams with the COUNT that each may deliver, given the replies to
// XPEEKGROUP. A stream without entries is still read, which creates the consumer.
func (o streamOptions) withCounts(reads []txn.Op, peeked [][]byte) []txn.Op {
	_, counts := o.truncate(peeked)
	reads = slices.Clone(reads[:len(counts)])
	for i, op := range reads {
		reads[i].Argv = slices.Concat(o.others, [][]byte{[]byte("COUNT"), decimal(max(counts[i], 1))}, op.Argv[len(op.Argv)-3:])
	}
	return reads
}
