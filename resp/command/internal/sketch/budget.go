package sketch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/work"
)

// The allowance for an argument, and for each of its bytes. It covers sketches of ordinary dimensions.
const stepsPerArgument, stepsPerByte = 256, 4

// budgetOf returns the budget of a command. A write that exhausts it stops before its next item, ends its reply with an error, and
// propagates only the items that it has applied.
func budgetOf(c *command.Ctx) (b work.Budget) {
	if c.Propagated() {
		b.Lift()
		return b
	}
	for _, arg := range c.Argv {
		b.Allow(stepsPerArgument + stepsPerByte*int64(len(arg)))
	}
	return b
}

// affordable fails the command unless its budget covers every stride-th argument after the key.
func affordable(c *command.Ctx, stride int, steps func(item []byte) int64) bool {
	budget := budgetOf(c)
	for i := 2; i < len(c.Argv); i += stride {
		if !budget.Spend(steps(c.Argv[i])) {
			c.Fail(work.ErrLimit)
			return false
		}
	}
	return true
}

// mergeBudget charges a merge for the sources that it names more than once.
type mergeBudget struct {
	work.Budget
	seen map[string]bool
}

func newMergeBudget(c *command.Ctx) mergeBudget { return mergeBudget{budgetOf(c), map[string]bool{}} }

// admit fails the command if a source exhausts the budget.
func (b *mergeBudget) admit(c *command.Ctx, key []byte, steps int) bool {
	if b.seen[string(key)] && !b.Spend(int64(steps)) {
		c.Fail(work.ErrLimit)
		return false
	}
	b.seen[string(key)] = true
	return true
}
