package str

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// comparison is a condition of SET or DELEX on the current value.
type comparison uint8

const (
	noComparison comparison = iota
	ifEqual
	ifNotEqual
	ifDigestEqual
	ifDigestNotEqual
)

func comparisonOf(word []byte) comparison {
	switch {
	case len(word) < 4 || word[0]|0x20 != 'i':
	case command.Is(word, "IFEQ"):
		return ifEqual
	case command.Is(word, "IFNE"):
		return ifNotEqual
	case command.Is(word, "IFDEQ"):
		return ifDigestEqual
	case command.Is(word, "IFDNE"):
		return ifDigestNotEqual
	}
	return noComparison
}

// met evaluates the condition on the result of a lookup. ok is false if it replied with an error.
func (k comparison) met(c *command.Ctx, e store.Entry, found bool, operand []byte) (met, ok bool) {
	var equal bool
	switch {
	case !c.Typed(e, found, value.String):
		return false, false
	case !found:
	case k == ifEqual || k == ifNotEqual:
		var digits [20]byte
		equal = bytes.Equal(e.Bytes(digits[:]), operand)
	case len(operand) != digestChars:
		c.Fail("ERR must be exactly 16 hexadecimal characters")
		return false, false
	default:
		sum := digestOf(e)
		equal = bytes.EqualFold(sum[:], operand)
	}
	return equal == (k == ifEqual || k == ifDigestEqual), true
}

const digestChars = 16

// digestOf returns the 64-bit XXH3 hash of a string in hexadecimal.
func digestOf(e store.Entry) (text [digestChars]byte) {
	var digits [20]byte
	var sum [8]byte
	binary.BigEndian.PutUint64(sum[:], xxh3.Hash(e.Bytes(digits[:])))
	hex.Encode(text[:], sum[:])
	return text
}

func digest(c *command.Ctx) {
	switch e, found := c.Read(c.Argv[1]); {
	case !found:
		c.Out.Null()
	case c.Typed(e, found, value.String):
		sum := digestOf(e)
		c.Out.Bulk(sum[:])
	}
}

func delex(c *command.Ctx) {
	key := c.Argv[1]
	if len(c.Argv) == 2 {
		deleteIf(c, key, c.Txn.Exists(key))
		return
	}
	if len(c.Argv) != 4 {
		c.Fail(resp.ErrWrongArgs(c.Cmd.LowerName()))
		return
	}
	condition := comparisonOf(c.Argv[2])
	switch e, found := c.Read(key); {
	case !found:
		c.Out.Int(0)
	case e.Type() != value.String:
		c.Fail("ERR Key should be of string type if conditions are specified")
	case condition == noComparison:
		c.Fail("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	default:
		if met, ok := condition.met(c, e, found, c.Argv[3]); ok {
			deleteIf(c, key, met)
		}
	}
}

func delifeq(c *command.Ctx) {
	e, found := c.Write(c.Argv[1])
	if met, ok := ifEqual.met(c, e, found, c.Argv[2]); ok {
		deleteIf(c, c.Argv[1], met)
	}
}

// deleteIf deletes an existing key if met is true, and replies with the number of deleted keys.
func deleteIf(c *command.Ctx, key []byte, met bool) {
	if !met {
		c.Out.Int(0)
		return
	}
	deleteKey(c, key)
	c.Out.Int(1)
}

// deleteKey deletes an existing key and propagates the call as DEL.
func deleteKey(c *command.Ctx, key []byte) {
	c.Txn.Delete(key)
	c.Notify(command.EventGeneric, "del", key)
	c.PropagateAs(wordDel, key)
}

// delexKey is DELEX's key, whose value matters only with a condition.
func delexKey() command.KeySpec {
	k := command.At(1, command.RW|command.Delete|command.VariableFlags)
	k.Vary = func(argv [][]byte) command.Access {
		if len(argv) > 2 {
			return command.RW | command.Delete
		}
		return command.RM | command.Delete
	}
	return k
}
