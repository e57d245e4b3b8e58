package dispatch

import (
	"iter"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
)

func (d *Dispatcher) selection(db int) command.Selection {
	return command.Selection{DB: db, Databases: d.store.Databases()}
}

// dbCall is a call with the database that it will run in.
type dbCall struct {
	in   command.Selection
	cmd  *command.Command
	argv [][]byte
}

// crossesDatabases reports whether the call writes to another database. An open slot refuses that, because the key there may be
// on either node.
func (c dbCall) crossesDatabases() bool {
	_, ok := c.in.Destination(c.cmd, c.argv)
	return ok
}

// callsOf yields a request itself, and for EXEC the queued calls. It leaves out an EXEC without conditions.
func (d *Dispatcher) callsOf(c *client, cmd *command.Command, argv [][]byte) iter.Seq[dbCall] {
	return func(yield func(dbCall) bool) {
		in := d.selection(c.sess.DB())
		if cmd.Flags&command.Queued == 0 {
			yield(dbCall{in, cmd, argv})
			return
		}
		if len(argv) > 1 && !yield(dbCall{in, cmd, argv}) {
			return
		}
		for _, q := range c.sess.Queue() {
			call := dbCall{in, q.Cmd.(*command.Command), q.Argv}
			if !yield(call) {
				return
			}
			// A SELECT whose permission was revoked after it was queued will fail.
			if next := in.After(call.cmd, call.argv); next != in && permitted(c, call) {
				in = next
			}
		}
	}
}

const errSoleDatabase = resp.ErrDBIndexOutOfRange + ": a member of this shard has one database; see cluster-databases"

// refuseDatabase returns the error for a call in database db that SoleDatabase refuses, or "". e may be nil.
func (e *Endpoint) refuseDatabase(db int, cmd *command.Command, argv [][]byte) resp.Error {
	if e != nil && e.SoleDatabase != nil && (db != 0 && calls.Writes(cmd.Flags) || cmd.NamesDatabase(argv)) && e.SoleDatabase() {
		return errSoleDatabase
	}
	return ""
}
