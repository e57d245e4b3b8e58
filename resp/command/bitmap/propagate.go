package bitmap

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

var (
	wordSet, wordDel, wordBitop = []byte("SET"), []byte("DEL"), []byte("BITOP")
	wordAnd, wordOr, wordXor    = []byte("AND"), []byte("OR"), []byte("XOR")
)

// recomputeBytes is the length from which a result costs more to send than to compute again.
const recomputeBytes = 1 << 10

// propagateLater propagates an operation that Valkey and Redis before 8.2 lack, as commands that they have. A long result is
// computed from AND, OR and XOR, with dst as the only temporary. If that is not possible, the result itself is sent.
func propagateLater(c *command.Ctx, op *bitOp, dst []byte, keys [][]byte) {
	e, _ := c.Txn.Lookup(dst, store.NoTouch|store.NoStats)
	once := op.each == value.BitOnce
	isSource := slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, dst) })
	if e.StrLen() < recomputeBytes || isSource || once && len(keys) > 3 {
		c.PropagateAs(wordSet, dst, e.Bytes(nil))
		return
	}
	step := func(name []byte, sources ...[]byte) {
		var room [8][]byte
		c.PropagateAs(append(append(room[:0], wordBitop, name, dst), sources...)...)
	}
	first, others := keys[0], keys[1:]
	switch {
	case once && len(keys) < 3:
		step(wordXor, keys...)
	case once: // XOR alone would keep the bits that all three have
		step(wordAnd, keys...)
		step(wordXor, dst, keys[0], keys[1], keys[2])
	case op.aside && op.each == value.BitAndNot: // DIFF1
		step(wordOr, keys...)
		step(wordXor, dst, first)
	case op.aside: // ANDOR
		step(wordOr, others...)
		step(wordAnd, dst, first)
	default: // DIFF
		step(wordOr, others...)
		step(wordAnd, dst, first)
		step(wordXor, dst, first)
	}
}

// propagateGrowth journals a BITFIELD that has only extended the string to size. It adds 0 to the last field, because releases
// before 0.4.0 ignore a refused write.
func propagateGrowth(c *command.Ctx, ops []fieldOp, size int) {
	last := ops[slices.IndexFunc(ops, func(o fieldOp) bool { return o.writes() && o.at+int64(o.field.Bits) > 8*int64(size-1) })]
	c.PropagateAs([]byte("BITFIELD"), c.Argv[1], []byte("INCRBY"), fmt.Append(nil, "i", last.field.Bits), fmt.Append(nil, last.at), []byte("0"))
}
