package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/journal"
)

// Router says where a call on a slot runs. A node alone has none: everything is local.
type Router interface {
	// Version identifies the view in force; it changes whenever any verdict could. One atomic
	// load.
	Version() uint64
	// Route decides about one slot. It must not allocate when the verdict is Local.
	Route(q command.RouteQuery) command.Verdict
}

// Sink takes what changes the data set: the one stream of bytes for append only file and
// replicas.
type Sink interface {
	// Active reports whether anyone takes the stream. One atomic load.
	Active() bool
	// Append adds one unit: SELECT where the database changes, MULTI and EXEC around several
	// commands. It returns the stream's offset behind it. Called with the stripes locked, so
	// that the order of the stream is the order of execution of every key.
	Append(e *journal.Effects) (offset int64)
}

// Shipper sends on what was appended to the Sink.
type Shipper interface {
	// Ship is called on a loop before the replies of a round are sent, and after its housekeeping; also by whoever appends
	// beside the loops. It does not wait.
	Ship()
}

// Observer is told about every call, for statistics and the slow log.
type Observer interface {
	// Called: c.Cmd ran on worker's goroutine for ns nanoseconds and answered c.Err ("" when it
	// succeeded).
	Called(worker int, c *command.Ctx, ns int64)
	// Ran: so many calls of cmd that were told of as Called took ns nanoseconds together.
	Ran(worker int, cmd *command.Command, calls, ns int64)
	// Failed: a call that was told of as Called, and parked, has answered err in the end.
	Failed(worker int, cmd *command.Command, err resp.Error)
	// Rejected: a call was refused before it ran. cmd is nil when there is no such command.
	Rejected(worker int, cmd *command.Command, err resp.Error)
	// Worked: a piece of housekeeping, named as latency events are, took ns nanoseconds.
	Worked(event string, ns int64)
}

// Broadcaster takes keyspace events. It is called when a command has run and the stripes of its
// keys are still locked, so that the events of a key come in the order of its changes; it must
// not look at the store.
type Broadcaster interface {
	// Wants returns the classes asked for by notify-keyspace-events. One atomic load.
	Wants() command.EventClass
	// Keyspace publishes one event. from says who publishes, for channel.Receiver.
	Keyspace(from any, class command.EventClass, event string, db int, key []byte)
	// Fields follows Keyspace for the same event if Wants includes one of command.EventSubkeys.
	Fields(from any, event string, db int, key []byte, fields [][]byte)
	// Congested returns nil, or a function that calls ready when other nodes have taken enough events for the writer to continue.
	Congested() (await func(ready func()))
}

// Commit is what replies wait for beyond being computed: that the stream is on disk, on replicas, or wherever else it
// must be before a client may know. Its numbers are a count of the stream's bytes that never goes back.
type Commit interface {
	Window
	// Need is the number up to which what has happened by now must be committed before a client may know of it; not above
	// what server.Release was last told: at once. Replies to reads wait for what they tell, so that nobody sees what could still
	// be undone; those that tell nothing of the data do not wait.
	Need() int64
	// Least is Need for what nobody has changed since the Commit came into force.
	Least() int64
	// Released returns a number that server.Release has been told.
	Released() int64
	// RoundEnded is called on a loop between the calls of a round and its replies. It may hold the
	// loop up when what is to be committed has become too much. again asks for another round at once, because the
	// commit waits a moment for what more there is. It may call l.HoldWriteReplies.
	RoundEnded(l *server.Loop) (again bool)
}

// SetCommit puts c in force, nil for none. When replies wait for nothing it is only told when rounds end; then it costs one atomic load
// a call.
func (d *Dispatcher) SetCommit(c Commit, repliesWait bool) {
	var rounds, replies *Commit
	if c != nil {
		rounds = &c
	}
	if repliesWait {
		replies = rounds
	}
	d.store.TrackKeys(repliesWait)
	d.rounds.Store(rounds)
	d.commit.Store(replies)
}

// publish appends what the open Txn has changed to the Sink, and returns the offset behind it.
func (w *worker) publish(e *journal.Effects) int64 {
	offset := w.d.sink.Append(e)
	w.unshipped = true
	if p := w.d.commit.Load(); p != nil {
		w.txn.SetMark((*p).Need(), (*p).Released())
	}
	return offset
}

// need is the commit that a reply waits for.
type need struct {
	total int64 // 0 if there is none
	read  bool  // the request has had no effect
}

// hasNoEffect reports whether a client may be told that a request with these flags did not run, although it did.
func hasNoEffect(flags command.Flags) bool { return !calls.Writes(flags) && flags&command.Admin == 0 }

// noteNeed notes what the reply of the call just run, or refused for what keys there are, needs: the last change of the data
// that it has used. A call without stripes (PING) was told nothing of the data. REQUIRES: its stripes held.
func (w *worker) noteNeed(read bool) {
	if p := w.d.commit.Load(); p != nil {
		if mark, held := w.txn.Mark((*p).Released()); held {
			w.need = need{max(mark, (*p).Least()), read}
		}
	}
}

// holdReply keeps the reply that c was just given until it may leave. On the client's loop.
func (w *worker) holdReply(c *client) {
	if w.need.total != 0 {
		if c.job != nil {
			c.job.need = w.need
		}
		c.conn.HoldUntil(w.need.total, w.need.read)
	}
	w.need = need{}
}

// hold is holdReply for a call that has waited: others' changes may have led to its reply.
func (d *Dispatcher) hold(c *client, read bool) {
	if p := d.commit.Load(); p != nil && c.conn != nil {
		c.conn.HoldUntil((*p).Need(), read)
	}
}

type noSink struct{}

func (noSink) Active() bool                  { return false }
func (noSink) Append(*journal.Effects) int64 { return 0 }

type noShipper struct{}

func (noShipper) Ship() {}

type noObserver struct{}

func (noObserver) Called(int, *command.Ctx, int64)            {}
func (noObserver) Ran(int, *command.Command, int64, int64)    {}
func (noObserver) Failed(int, *command.Command, resp.Error)   {}
func (noObserver) Rejected(int, *command.Command, resp.Error) {}
func (noObserver) Worked(string, int64)                       {}

type noBroadcaster struct{}

func (noBroadcaster) Wants() command.EventClass                             { return 0 }
func (noBroadcaster) Congested() func(func())                               { return nil }
func (noBroadcaster) Fields(any, string, int, []byte, [][]byte)             {}
func (noBroadcaster) Keyspace(any, command.EventClass, string, int, []byte) {}
