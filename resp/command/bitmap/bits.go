package bitmap

import (
	"bytes"
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// offset reads a bit's place; with hash, "#n" stands for n times width. A string that holds it
// must be allowed, unless our primary has it.
func (f family) offset(c *command.Ctx, word []byte, hash bool, width int) (int64, bool) {
	factor := int64(1)
	if hash && len(word) > 0 && word[0] == '#' {
		factor, word = int64(width), word[1:]
	}
	n, ok := value.ParseInt(word)
	if !ok || n < 0 || n > math.MaxInt64/factor || !c.Obeys() && n*factor>>3 >= f.MaxBulk() {
		c.Fail(resp.ErrBitOffset)
		return 0, false
	}
	return n * factor, true
}

// text is the string at key; empty when there is none. digits is room for a number.
func text(c *command.Ctx, key, digits []byte) (b []byte, found, ok bool) {
	e, found := c.Read(key)
	if !c.Typed(e, found, value.String) {
		return nil, found, false
	}
	if found {
		b = e.Bytes(digits)
	}
	return b, found, true
}

func (f family) setbit(c *command.Ctx) {
	key := c.Argv[1]
	at, ok := f.offset(c, c.Argv[2], false, 0)
	if !ok {
		return
	}
	on, ok := value.ParseInt(c.Argv[3])
	if !ok || on != 0 && on != 1 {
		c.Fail(resp.ErrBitValue)
		return
	}
	e, found := c.Write(key)
	if !c.Typed(e, found, value.String) {
		return
	}
	var old bool
	size := int(at>>3) + 1
	if found {
		var digits [20]byte
		old = value.BitAt(e.Bytes(digits[:]), at)
	}
	if !found || e.StrLen() < size || old != (on == 1) {
		value.SetBitAt(c.Txn.EditString(key, size), at, on == 1)
		if !found {
			c.Created(key)
		}
		c.Notify(command.EventString, "setbit", key)
	}
	answer(c, old)
}

func (f family) getbit(c *command.Ctx) {
	at, ok := f.offset(c, c.Argv[2], false, 0)
	if !ok {
		return
	}
	var digits [20]byte
	if b, _, ok := text(c, c.Argv[1], digits[:]); ok {
		answer(c, value.BitAt(b, at))
	}
}

func answer(c *command.Ctx, bit bool) {
	if bit {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

// part is what BITCOUNT and BITPOS are told of the string: from start to end, each counted in
// bytes or bits and from the end when it is negative.
type part struct {
	start, end int64
	ended      bool // an end was said
	inBits     bool
}

func parsePart(c *command.Ctx, from int) (p part, ok bool) {
	p.end = -1
	if len(c.Argv) > from+3 {
		c.Fail(resp.ErrSyntax)
		return p, false
	}
	if len(c.Argv) > from {
		if p.start, ok = c.Int(from); !ok {
			return p, false
		}
	}
	if !p.unit(c, from+2) {
		c.Fail(resp.ErrSyntax)
		return p, false
	}
	if len(c.Argv) > from+1 {
		if p.end, ok = c.Int(from + 1); !ok {
			return p, false
		}
		p.ended = true
	}
	return p, true
}

// unit reads the unit, if there is one at that word.
func (p *part) unit(c *command.Ctx, at int) bool {
	if len(c.Argv) <= at {
		return true
	}
	p.inBits = command.Is(c.Argv[at], "BIT")
	return p.inBits || command.Is(c.Argv[at], "BYTE")
}

// bits is the part in bits of a string of n bytes, as [from, to).
func (p part) bits(n int) (from, to int) {
	total := int64(n)
	if p.inBits {
		total *= 8
	}
	start, end := p.start, p.end
	if start < 0 {
		start = max(start+total, 0)
	}
	if end < 0 && p.ended {
		end = max(end+total, 0)
	}
	if end >= total || !p.ended {
		end = total - 1
	}
	switch {
	case start > end:
		return 0, 0
	case p.inBits:
		return int(start), int(end) + 1
	}
	return int(start) * 8, int(end)*8 + 8
}

// bitcount looks at the key before it looks at the other words, as Redis does: of a key that
// is not there any words are taken.
func bitcount(c *command.Ctx) {
	var digits [20]byte
	b, found, ok := text(c, c.Argv[1], digits[:])
	if !ok {
		return
	}
	if !found {
		c.Out.Int(0)
		return
	}
	p := part{end: -1, ended: len(c.Argv) > 3}
	if len(c.Argv) == 3 { // Valkey's: up to the end
		if p.start, ok = c.Int(2); !ok {
			return
		}
	}
	if len(c.Argv) == 4 || len(c.Argv) == 5 { // Redis looks at both numbers before the unit, and not at it where they say that there is nothing
		if p.start, ok = c.Int(2); ok {
			p.end, ok = c.Int(3)
		}
		if !ok {
			return
		}
	}
	switch {
	case len(c.Argv) > 3 && p.start < 0 && p.end < 0 && p.start > p.end: // both may lie before the string
		c.Out.Int(0)
	case len(c.Argv) > 5, !p.unit(c, 4):
		c.Fail(resp.ErrSyntax)
	default:
		from, to := p.bits(len(b))
		c.Out.Int(int64(value.CountBits(b, from, to)))
	}
}

func bitpos(c *command.Ctx) {
	bit, ok := c.Int(2)
	if !ok {
		return
	}
	if bit != 0 && bit != 1 {
		c.Fail(resp.ErrBitArgument)
		return
	}
	var digits [20]byte
	b, found, ok := text(c, c.Argv[1], digits[:])
	if !ok {
		return
	}
	if !found {
		c.Out.Int(-bit)
		return
	}
	p, ok := parsePart(c, 3)
	if !ok {
		return
	}
	from, to := p.bits(len(b))
	at := value.FindBit(b, bit == 1, from, to)
	if at < 0 && bit == 0 && from < to && !p.ended { // zeros follow the string
		at = to
	}
	c.Out.Int(int64(at))
}

// bitOp is an operation of BITOP.
type bitOp struct {
	name string
	// each puts the first string and the others together, one after the other.
	each value.BitOp
	// aside: the others are put together by OR, then the first one is added by each.
	aside bool
	// two: fewer strings make no sense.
	two bool
	// later: Redis before 8.2, and Valkey, do not know it: see propagateLater.
	later bool
}

var bitOps = [...]bitOp{
	{name: "AND", each: value.BitAnd},
	{name: "OR", each: value.BitOr},
	{name: "XOR", each: value.BitXor},
	{name: "NOT", each: value.BitNot},
	{name: "DIFF", each: value.BitAndNot, two: true, later: true},
	{name: "DIFF1", each: value.BitAndNot, aside: true, two: true, later: true},
	{name: "ANDOR", each: value.BitAnd, aside: true, two: true, later: true},
	{name: "ONE", each: value.BitOnce, later: true},
}

func parseOp(word []byte) *bitOp {
	for i := range bitOps {
		if command.Is(word, bitOps[i].name) {
			return &bitOps[i]
		}
	}
	return nil
}

// inPlaceBytes is the length from which on a result is put together where it stays: a second copy of it would be memory that
// the system has to hand over, which costs more than the operation.
const inPlaceBytes = 64 << 10

func bitop(c *command.Ctx) {
	op := parseOp(c.Argv[1])
	if op == nil {
		c.Fail(resp.ErrSyntax)
		return
	}
	dst, keys := c.Argv[2], c.Argv[3:]
	switch {
	case op.each == value.BitNot && len(keys) != 1:
		c.Fail(resp.ErrBitopNot)
		return
	case op.two && len(keys) < 2:
		c.Fail(resp.Errorf(string(resp.ErrBitopFew), op.name))
		return
	}
	// Looking a key up may delete it, so bytes are read only when all have been found.
	longest := 0
	for _, key := range keys {
		e, found := c.Read(key)
		if !c.Typed(e, found, value.String) {
			return
		}
		if found {
			longest = max(longest, e.StrLen())
		}
	}
	if longest == 0 {
		if c.Txn.Delete(dst) {
			c.Notify(command.EventGeneric, "del", dst)
			if op.later {
				c.PropagateAs(wordDel, dst)
			}
		}
		c.Out.Int(0)
		return
	}
	reads := func(key []byte) bool { return bytes.Equal(key, dst) }
	var existed bool
	if longest >= inPlaceBytes && !slices.ContainsFunc(keys, reads) {
		var result []byte
		result, existed = c.Txn.ReplaceString(dst, longest)
		combine(c, op, result, keys)
		c.Txn.Join()
	} else {
		c.Scratch = append(c.Scratch[:0], make([]byte, longest)...)
		combine(c, op, c.Scratch, keys)
		existed = c.Txn.SetPayload(dst, value.String, value.Raw, c.Scratch, store.NoExpire)
	}
	if !existed {
		c.Created(dst)
	} else {
		c.NotifyOverwritten(dst)
	}
	if op.later {
		propagateLater(c, op, dst, keys)
	}
	c.Notify(command.EventString, "set", dst)
	c.Out.Int(int64(longest))
}

// combineBlock is how many bytes of the result are completed at a time, so that intermediate results stay in the L1 cache.
const combineBlock = 4 << 10

// combine overwrites result with the combination of the strings at keys.
func combine(c *command.Ctx, op *bitOp, result []byte, keys [][]byte) {
	var few [8][]byte // calls with more keys allocate
	var digits [len(few)][20]byte
	var operands [][]byte
	if len(keys) <= len(few) {
		for i, key := range keys {
			few[i] = operandAt(c, key, digits[i][:])
		}
		operands = few[:len(keys)]
	} else {
		many := make([][]byte, len(keys))
		room := int64(expandedBytes + 2*len(result))
		for i, key := range keys {
			if e, found := c.Txn.Lookup(key, store.NoTouch|store.NoStats); found {
				many[i], room = e.Bytes(nil), room-e.SavedBytes()
			}
			if room < 0 {
				combineSerially(c, op, result, keys)
				return
			}
		}
		operands = many
	}
	at := 0
	// One pass reads all operands side by side, which the processor can prefetch only for a few.
	if n := len(operands); n > 1 && n <= len(few) && !op.two {
		at = value.FoldBits(op.each, result, operands)
	}
	if op.each == value.BitOnce && len(operands) > 1 && at < len(result) {
		combineOnce(result, operands, at)
		return
	}
	for ; at < len(result); at += combineBlock {
		op.apply(result[at:min(at+combineBlock, len(result))], operands, at)
	}
}

// expandedBytes bounds the decompressed operands that combine holds, beyond the memory that combineSerially may need.
const expandedBytes = 1 << 20

// combineSerially is combine for three or more keys, and holds one operand at a time.
func combineSerially(c *command.Ctx, op *bitOp, result []byte, keys [][]byte) {
	first, each := keys[0], op.each
	var several, both []byte
	if op.aside {
		keys, each = keys[1:], value.BitOr
	} else if each == value.BitOnce {
		several, both, each = make([]byte, len(result)), make([]byte, len(result)), value.BitOr
	}
	clear(result[copy(result, operandAt(c, keys[0], nil)):])
	for _, key := range keys[1:] {
		operand := operandAt(c, key, nil)
		if several != nil {
			value.CombineBitsInto(value.BitAnd, both, result, operand)
			value.CombineBits(value.BitOr, several, both)
		}
		value.CombineBits(each, result, operand)
	}
	if op.aside {
		value.CombineBits(op.each, result, operandAt(c, first, nil))
	} else if several != nil {
		value.CombineBits(value.BitAndNot, result, several)
	}
}

// operandAt returns the string at key, or nil. An integer is formatted into digits.
func operandAt(c *command.Ctx, key, digits []byte) []byte {
	if e, found := c.Txn.Lookup(key, store.NoTouch|store.NoStats); found {
		return e.Bytes(digits)
	}
	return nil
}

// blockOf returns what b has of the n bytes at offset at.
func blockOf(b []byte, at, n int) []byte { return b[min(at, len(b)):min(at+n, len(b))] }

// combineOnce computes, from offset at on, the bits that an odd number of operands have, without those that several have.
func combineOnce(result []byte, operands [][]byte, at int) {
	var buf [2][combineBlock]byte
	for ; at < len(result); at += combineBlock {
		block := blockOf(result, at, combineBlock)
		several, both := buf[0][:len(block)], buf[1][:len(block)]
		first, second := blockOf(operands[0], at, combineBlock), blockOf(operands[1], at, combineBlock)
		value.CombineBitsInto(value.BitAnd, several, first, second)
		value.CombineBitsInto(value.BitXor, block, first, second)
		for i, operand := range operands[2:] {
			operand = blockOf(operand, at, combineBlock)
			if i+3 < len(operands) { // the XOR itself clears the bits that the last operand repeats
				value.CombineBitsInto(value.BitAnd, both, block, operand)
				value.CombineBits(value.BitOr, several, both)
			}
			value.CombineBits(value.BitXor, block, operand)
		}
		value.CombineBits(value.BitAndNot, block, several)
	}
}

// apply computes the block of the result that starts at offset at.
func (op *bitOp) apply(block []byte, operands [][]byte, at int) {
	operand := func(i int) []byte { return blockOf(operands[i], at, len(block)) }
	switch {
	case op.each == value.BitNot:
		value.CombineBits(value.BitNot, block, operand(0))
	case len(operands) == 1:
		copy(block, operand(0))
	case op.aside: // the union of the others, and then the first key
		sofar := operand(1)
		for i := 2; i < len(operands); i++ {
			value.CombineBitsInto(value.BitOr, block, sofar, operand(i))
			sofar = block
		}
		value.CombineBitsInto(op.each, block, sofar, operand(0))
	default:
		sofar := operand(0)
		for i := 1; i < len(operands); i++ {
			value.CombineBitsInto(op.each, block, sofar, operand(i))
			sofar = block
		}
	}
}
