package endpoint

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// A watch does not follow its key to another owner, so the transaction cannot run there. The usual reply is nil, on which a WATCH loop
// starts again. But a client that watches an absent key in order to create it, as arq does for each job, takes nil to mean that the
// key exists, and gives up without an error. Such a transaction gets TRYAGAIN.

// ErrWatchLost is a handler's result for a transaction that did not run because a watch is no longer on the owner of its key.
var ErrWatchLost = errors.New("a watch is no longer on the owner of its key")

const errWatchedKeyMoved resp.Error = "TRYAGAIN The transaction did not run, because the owner of a watched key has changed or is unavailable"

// forwardWatched is forwardUnit for a transaction with watches.
func (e *Endpoint) forwardWatched(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error {
	mark := out.Len()
	err := e.forwardUnit(ctx, c, u, out)
	// An owner reports a key as changed when a key group gives it another slot.
	regrouped := err == nil && bytes.Equal(out.From(mark), nullArray(c.proto)) && slices.ContainsFunc(u.Watches, e.changesSlot)
	if !regrouped && !errors.Is(err, ErrWatchLost) {
		return err
	}
	out.Truncate(mark)
	if u.createsIfAbsent() {
		return errWatchedKeyMoved
	}
	out.NullArray()
	return nil
}

// changesSlot reports whether the key groups have moved a watched key since WATCH, or are about to.
func (e *Endpoint) changesSlot(w Watch) bool {
	return e.deps.Data.Ambiguous(w.Key) || e.deps.Groups().Of(w.Key) != w.Slot
}

// createsIfAbsent reports whether all watched keys were absent, and the transaction can create one of them. The second condition keeps
// the nil for RQ, which watches a job's usually absent list of dependents, and on an error marks the finished job as failed.
func (u *Unit) createsIfAbsent() bool {
	type dbKey struct {
		db  int
		key string
	}
	watched := map[dbKey]bool{}
	for _, w := range u.Watches {
		if !w.absent {
			return false
		}
		watched[dbKey{w.DB, string(w.Key)}] = true
	}
	return slices.ContainsFunc(u.Commands, func(c Command) bool {
		keys, _ := c.Cmd.KeysOf(c.Argv, nil, false)
		return slices.ContainsFunc(keys, func(key command.KeyRef) bool {
			return mayCreate(c.Cmd, key.Access) && watched[dbKey{c.DB, string(c.Argv[key.Index])}]
		})
	})
}

// mayCreate reports whether a command can create a key to which it has this access. EXPIRE and DEL, for example, cannot.
func mayCreate(cmd *command.Command, access command.Access) bool {
	addsData := cmd.Flags&(command.DenyOOM|command.RunsScript) != 0
	return access&(command.OW|command.Insert) != 0 || access&command.RW != 0 && addsData
}
