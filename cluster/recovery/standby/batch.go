package standby

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/store/slot"
)

// Batch moves slots of one shard from one position to another. Its commands travel beside it, as a Payload.
type Batch struct {
	Role   Role         `json:"role"` // the result of a Swap
	Slots  cut.Slots    `json:"slots"`
	From   Position     `json:"from"`
	To     Position     `json:"to"`
	Groups *slot.Groups `json:"key_groups,omitempty"` // by which the sender has routed the commands
	// Flush runs first. It takes many lock holds, and can be repeated.
	Flush *Flush `json:"flush,omitempty"`
}

// Flush selects the keys that are in Slots under the source's key groups.
type Flush struct {
	DB     int          `json:"db"` // negative for all
	Slots  cut.Slots    `json:"slots"`
	Groups *slot.Groups `json:"key_groups,omitempty"`
}

// pieceBytes keeps each piece of a payload below the lowest proto-max-bulk-len.
const pieceBytes = 512 << 10

// Payload encodes commands. It does not copy long words.
type Payload struct {
	Commands, Bytes int

	pieces []string
	open   []byte
}

// Add appends a command that belongs to a step.
func (p *Payload) Add(step int64, db int, argv []string) {
	p.Commands++
	for _, n := range [...]int64{step, int64(db), int64(len(argv))} {
		p.open = binary.AppendUvarint(p.open, uint64(n))
	}
	for _, word := range argv {
		p.Bytes += len(word) + 1
		p.open = binary.AppendUvarint(p.open, uint64(len(word)))
		if len(p.open)+len(word) > pieceBytes {
			p.closePiece()
		}
		for ; len(word) > pieceBytes; word = word[pieceBytes:] {
			p.pieces = append(p.pieces, word[:pieceBytes])
		}
		p.open = append(p.open, word...)
	}
}

func (p *Payload) closePiece() { p.pieces, p.open = append(p.pieces, string(p.open)), p.open[:0] }

// Take empties the payload, and returns pieces whose concatenation ParsePayload reads.
func (p *Payload) Take() (pieces []string) {
	p.closePiece()
	pieces, *p = p.pieces, Payload{open: p.open}
	return pieces
}

// Command is one command of a payload.
type Command struct {
	Step int64
	DB   int
	Argv [][]byte
}

// ParsePayload returns commands that alias b.
func ParsePayload(b []byte) (commands []Command, _ error) {
	valid := true
	number := func(limit int64) int64 {
		n, size := binary.Uvarint(b)
		valid = valid && size > 0 && n <= uint64(limit)
		if !valid {
			return 0
		}
		b = b[size:]
		return int64(n)
	}
	for valid && len(b) > 0 {
		c := Command{Step: number(math.MaxInt64), DB: int(number(math.MaxInt32))}
		c.Argv = make([][]byte, number(int64(len(b))))
		for i := range c.Argv {
			size := int(number(math.MaxInt32))
			valid = valid && size <= len(b)
			if valid {
				c.Argv[i], b = b[:size:size], b[size:]
			}
		}
		commands, valid = append(commands, c), valid && len(c.Argv) > 0
	}
	if !valid {
		return nil, errors.New("the payload is malformed")
	}
	return commands, nil
}
