package scripts

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// Transaction is the state for the scripts of cross-shard transactions on one worker, which owns it. Such a script may run long after
// its transaction was accepted, and on another node, so it gets the code and the permissions of that time. It need not be
// deterministic: its effects are journaled together with the end of the transaction, and no client sees its result before they are committed.
type Transaction struct {
	Code    []byte // of the running command: the script of EVALSHA or the library of FCALL
	Stopped bool   // the running command is a script that has reached its time limit
	Stops   uint   // the number of earlier such scripts in the transaction
	SpentNs int64  // the time of earlier runs, which counts toward the limit
	Full    bool   // scripts run as they would above maxmemory
	Reader  bool   // the client is connected to a reader port

	// Intercept is set in a private store with one stripe, where scripts may use any slot. It sees each admitted call, and returns
	// the reply, or nil to let the call run.
	Intercept func(db int, cmd *command.Command, argv [][]byte) []byte
}

// defaultUnitScriptLimit replaces a busy-reply-threshold of 0, because SCRIPT KILL cannot stop a script in a transaction.
const defaultUnitScriptLimit = int64(5 * time.Second)

// unitScriptTimeout stops a script. Otherwise an endless script in a decided transaction would block the primary, and then each of
// its successors.
const unitScriptTimeout = "Script stopped because it ran longer than busy-reply-threshold in a cross-shard transaction."

// interrupt returns the reason to stop a script that has run for elapsed nanoseconds, or "". Each stopped script halves the limit
// of the later ones, so that many endless scripts block the shard for only about twice the threshold.
func (u *Transaction) interrupt(elapsed, threshold int64) string {
	if threshold <= 0 {
		threshold = defaultUnitScriptLimit
	}
	if elapsed+u.SpentNs < threshold>>u.Stops {
		return ""
	}
	u.Stopped = true
	return unitScriptTimeout
}

// PinnedCode returns the code of the running Transaction, or nil.
func (s *Runner) PinnedCode() []byte {
	if s.unit == nil {
		return nil
	}
	return s.unit.Code
}

// confineToUnit keeps a script within the slot of its declared keys, which the unit holds.
func (s *Runner) confineToUnit(cmd *command.Command, argv [][]byte) resp.Error {
	if s.unit.Intercept != nil {
		return ""
	}
	if s.rules.ReadOnlyCall && changesNode(cmd, argv) { // s.caller.Reader is not set in a unit, and an intent does not store Reader
		return s.errReadOnly()
	}
	if cmd.Flags&command.WholeDB != 0 {
		return s.outsideKeyspace(cmd, argv)
	}
	return s.requireSlot(cmd, argv)
}
