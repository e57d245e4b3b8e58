// Package work bounds the time of a command whose cost is a product of its arguments and its data, such as a pattern that is
// applied to every element. It counts steps instead of reading a clock, so the outcome does not depend on the server's load.
package work

import "github.com/sextantdb/sextant/resp"

// Base is the number of steps that any command may take. A step is a few nanoseconds of work.
const Base = 1 << 26

// ErrLimit refuses a command that has exhausted its Budget.
const ErrLimit resp.Error = "ERR the command exceeds the work limit of 67108864 steps plus an allowance for its input; simplify or split it"

// Budget counts the steps of one command. The zero value has Base steps left.
type Budget struct {
	spent, allowance int64
	exhausted        bool
}

// Allow adds steps in proportion to input, so that an ordinary command is accepted at any size. It does not revive an
// exhausted Budget.
func (b *Budget) Allow(steps int64) { b.allowance += steps }

// Lift removes the limit, for a command that another server has accepted.
func (b *Budget) Lift() { b.allowance = 1 << 62 }

// Spend counts steps and reports whether all steps so far are within the limit.
func (b *Budget) Spend(steps int64) bool {
	b.spent += steps
	if b.spent > Base+b.allowance {
		b.exhausted = true
	}
	return !b.exhausted
}

// Exhausted reports whether Spend has failed.
func (b *Budget) Exhausted() bool { return b.exhausted }
