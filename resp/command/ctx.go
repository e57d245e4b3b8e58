package command

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Ctx is one call as its handler sees it. A handler reads Argv, looks at and changes keys
// through Txn, appends its reply to Out, and says what else must happen with the methods
// below. It never locks, never reads a clock (Txn.Now is the time), never starts a
// goroutine, and keeps nothing of Ctx after it returns.
//
// # Concurrency
//
// A Ctx belongs to the goroutine that walks the request and is reused for the next one.
type Ctx struct {
	// Cmd is the entry being run.
	Cmd *Command
	// Argv are the words of the call, the command's name first; for subcommands the
	// container's name stands before. They alias the connection's read buffer.
	Argv [][]byte
	// Txn holds the stripes that the entry's keys and flags ask for. It is begun for every
	// handler, with no stripe when the entry names no keys.
	Txn *store.Txn
	// Sess is the client.
	Sess *session.Session
	// Out takes the reply. Its Proto follows the session's.
	Out *resp.Writer
	// Conn is the client's connection; nil for a client without one (a script, a loader).
	Conn Conn
	// Host is what stands behind the handler: dispatch in a server.
	Host Host
	// Nested is above zero when the call runs inside EXEC or a script: blocking commands
	// answer at once as if their time had run out.
	Nested int
	// ErrCounted says that Err is in the error statistics already: a script passes on what its call answered.
	ErrCounted bool
	// InScript says that a script made the call.
	InScript bool
	// OnlySlots, if not nil, has all keys that match Command.Pattern. Txn may lack the stripes of other slots.
	OnlySlots *slot.Set
	// Standing is what TIME tells the running script.
	Standing StandingClock
	// Effects collects what must reach the append only file and the replicas.
	Effects journal.Effects
	// Err is the error the call answered, "" when it did not fail; for the statistics.
	Err resp.Error
	// ReplyBytes is the size of the reply once the handler has returned; for the statistics.
	ReplyBytes int
	// Scratch is memory for handlers to build things in: a compact value on its way back into
	// the store. It is nobody's between calls, and empty when one begins; a handler that grew it puts it back.
	Scratch []byte
	// Event adds to the keyspace event that is being published.
	Event EventDetail

	repeated int // bytes that Repeat has written in this unit

	later []func() // see AfterUnlock

	quiet bool // the handler decided itself what is propagated, perhaps nothing
}

// Conn is what a handler may do with the connection it was called on.
type Conn interface {
	// Addr is "ip:port" or "path:0" for the unix socket.
	Addr() string
	// LoopIndex identifies the event loop that runs the command.
	LoopIndex() int
	// CloseAfterReply closes the connection once everything in Out has been written.
	CloseAfterReply()
	// Push sends RESP behind the reply of the running command, whether or not the client wants
	// replies (CLIENT REPLY).
	Push(b []byte)
	// TakePushes puts what was pushed to the client so far before the reply. REQUIRES: Nested is
	// 0, and nothing was appended to Out.
	TakePushes()
	// SetProto says in which protocol messages are pushed to the client from now on.
	SetProto(proto int)
	// SetPubSub moves the connection to the output limits of clients with subscriptions, or back.
	SetPubSub(on bool)
	// PeekRequests shows the requests behind the running one; see server.PeekRequests.
	PeekRequests(visit func(argv [][]byte) bool)
	// Throttle stops reading the client's requests until release is called, once, from any goroutine. The running command,
	// transaction or script finishes. It returns nil if the client is already throttled.
	Throttle() (release func())
}

// Host is what a handler needs of the one who called it.
type Host interface {
	// Call runs cmd as a command of its own within the same critical section (EXEC, scripts).
	// Its reply goes to c.Out.
	Call(c *Ctx, cmd *Command, argv [][]byte)
	// Park suspends the client; see Ctx.Park.
	Park(c *Ctx, p Park) Ticket
	// Notify publishes a keyspace event; see Ctx.Notify.
	Notify(c *Ctx, class EventClass, event string, key []byte)

	// These implement the methods of Ctx that have the same names.
	Headroom(held, wanted int64) int64
	MayKeep(bytes int64) bool
	MayAllocate(bytes int64) bool
	RunJob(j Job, o JobOptions)
	Prepare(p Preparation) bool
	Prepared() Preparation
	Reach(key []byte) resp.Error

	// OutOfMemory reports whether the running call would have been refused if it added data.
	OutOfMemory() bool
	// RefuseLogin returns the error for a login, or "". account is nil if the credentials match no user.
	RefuseLogin(s *session.Session, account *acl.Account) resp.Error
	// DenialLog returns a function that adds a denial of the running call to ACL LOG and the audit log. It is for permissions that only
	// the handler can check. Any goroutine may call the function, also after the client has left.
	DenialLog(c *Ctx) func(Denial)
	// FeatureLevel returns the level that limits the running call, for data that Command.Level cannot foresee.
	FeatureLevel() feature.Level
	// OverLink reports whether the running call came from an endpoint's link.
	OverLink() bool
	// Participates reports whether the running call is an owner's part of a cross-shard transaction.
	Participates() bool

	Scripts
}

// Denial is a call that a handler has refused because of a user's permissions. On a shard, it can describe the client's call that the
// running call is a part of.
type Denial struct {
	User   string
	Cmd    *Command
	Argv   [][]byte
	Reason acl.Reason
	Object string // see acl.Denial
}

// Fail answers an error. The handler returns right after it.
func (c *Ctx) Fail(err resp.Error) {
	c.Err = err
	c.Out.Error(err)
}

// Call runs a queued or scripted command in place. REQUIRES: the stripes of its keys are
// held by c.Txn.
func (c *Ctx) Call(cmd *Command, argv [][]byte) { c.Host.Call(c, cmd, argv) }

// PropagateAs replaces the call, in what replicas and the append only file get, by argv. Said
// several times, all of them are sent, in order. It is needed wherever the call as written
// would not have the same effect everywhere and always (relative times, random choice,
// floating point).
func (c *Ctx) PropagateAs(argv ...[]byte) {
	c.quiet = true
	withhold := c.Effects.Withhold
	if c.Cmd.Passing() {
		withhold |= journal.ToAOF
	}
	c.Effects.AppendExcept(c.Txn.DB(), withhold, argv)
}

// DontPropagate says that the call, although it changed something, sends nothing.
func (c *Ctx) DontPropagate() { c.quiet = true }

// Propagate sends the call as written even if the store noted no change (PUBLISH and its like).
func (c *Ctx) Propagate() { c.PropagateAs(c.Argv...) }

// redacted stands in MONITOR and in the slow log for words that are nobody's business.
var redacted = []byte("(redacted)")

// Redact takes Argv[from:to], secrets, out of sight and returns the words.
func (c *Ctx) Redact(from, to int) [][]byte {
	words := append([][]byte(nil), c.Argv[from:to]...)
	for i := from; i < to; i++ {
		c.Argv[i] = redacted
	}
	return words
}

// AfterUnlock has f run when the stripes of the unit (the command, or all of EXEC) are unlocked,
// before the client's next command: for what takes locks of its own.
func (c *Ctx) AfterUnlock(f func()) { c.later = append(c.later, f) }

// Unlocked runs what AfterUnlock was given. The one who holds the stripes calls it, once they
// are unlocked.
func (c *Ctx) Unlocked() {
	c.repeated = 0
	for len(c.later) > 0 {
		f := c.later[0]
		c.later = c.later[1:]
		f()
	}
}

// StandingClock tells a script one time for all its calls, as Redis 7.2 does. But who asks again and again waits for time to pass, and
// would for ever: from then on the clock goes.
type StandingClock struct {
	micros int64
	asked  int
}

// standsFor is how often a script is told the same time.
const standsFor = 100

// Ask returns the time in microseconds. txnMs is the transaction's time, by which keys expire, nowMicros the machine's.
func (s *StandingClock) Ask(txnMs, nowMicros int64) int64 {
	if s.asked++; s.asked == 1 {
		s.micros = txnMs*1e3 + nowMicros%1e3
	} else if s.asked > standsFor {
		s.micros = max(s.micros, nowMicros)
	}
	return s.micros
}

// Reset prepares c for a call; dispatch calls it before Run.
func (c *Ctx) Reset(cmd *Command, argv [][]byte) {
	if c.Txn != nil {
		c.Txn.NextCommand()
	}
	c.Cmd, c.Argv = cmd, argv
	c.quiet = false
	c.Err, c.ErrCounted, c.ReplyBytes = "", false, 0
	if c.Scratch = c.Scratch[:0]; cap(c.Scratch) > scratchKept {
		c.Scratch = nil
	}
}

// scratchKept is how much of Scratch stays from one call to the next.
const scratchKept = 64 << 10

// Quiet reports whether the handler decided itself what is propagated.
func (c *Ctx) Quiet() bool { return c.quiet }

// Notify publishes a keyspace event about key if notify-keyspace-events asks for its class.
// It leaves when the command has run, with the stripes still locked.
func (c *Ctx) Notify(class EventClass, event string, key []byte) { c.Host.Notify(c, class, event, key) }

// Park suspends the client after the handler returns: no reply is sent and its pipelined
// requests wait, until the Ticket is finished, the time is up, or the client goes. REQUIRES:
// Nested is 0, and nothing was appended to Out.
func (c *Ctx) Park(p Park) Ticket { return c.Host.Park(c, p) }

// Park says how a parked client is woken.
type Park struct {
	// TimeoutMs is how long the client waits; 0 is for ever.
	TimeoutMs int64
	// Keys, if not empty, are what the client waits for, among those its call names: each time
	// one of them has become ready the call is run again, at the end of the unit that changed
	// the key, until it does not park. The handler need not know which time it is: parking again
	// keeps the client's place and its time limit. Such a ticket has no holder: Finish does
	// nothing, Gone is not told.
	Keys [][]byte
	// Type is the type that makes one of Keys ready: it holds a value of that type, and was absent
	// before or, if that is a stream, has been changed.
	Type value.Type
	// MinLength, if above 1, makes a list ready whenever a change leaves it with at least so many elements.
	MinLength int64
	// Missing says that any change of one of Keys makes it ready, its deletion and a value of
	// another type too (XREADGROUP, whose group goes with the key).
	Missing bool
	// Group, if not empty, names clients that compete for the same data (a consumer group): when one of them parks
	// again, the later ones are not run.
	Group string
	// MinIdle separates the clients of a Group that also accept idle entries: it is their idle threshold plus one.
	MinIdle uint64
	// RetryMs, if positive, is when a call that waits for Keys starts over as if it had just arrived. It must be less than a
	// nonzero TimeoutMs, and Again must carry the remaining timeout.
	RetryMs int64
	// After, if not nil, has an id for each of Keys: the call is not run again until that stream has a later one.
	After []value.StreamID
	// Again is the call to be run again, where that is not the call as it came (XREAD from "$").
	Again [][]byte
	// Data says that the client waits for replicas: CLIENT UNBLOCK and a change of the node's
	// role end it, as they do with Keys. Without either only Finish, the time and the client
	// itself do.
	Data bool
	// TimedOut appends the reply for when the time is up, or CLIENT UNBLOCK says so. It runs on
	// the client's loop. Nil when neither can happen.
	TimedOut func(w *resp.Writer)
	// Gone, if not nil, is told that the ticket ended in any way but Finish, so that whoever
	// holds it can forget it. Without Data, it is also told if the client leaves before the reply
	// function of Finish has run. It runs on the client's loop and must not block.
	Gone func()
	// Bytes is the memory that the call holds while it waits, in addition to what Keys need.
	Bytes int64
}

// ForChanges reports whether each change of its keys may have what the client waits for. Otherwise the client waits
// for a key that is absent.
func (p *Park) ForChanges() bool { return p.Missing || p.Type == value.Stream || p.MinLength > 1 }

// Ticket stands for a parked client.
type Ticket interface {
	// Finish wakes the client: reply appends its reply on the client's loop. It reports false
	// when the ticket had ended already. Any goroutine may call it.
	Finish(reply func(w *resp.Writer)) bool
}

// EventClass is one letter of notify-keyspace-events.
type EventClass uint32

const (
	EventKeyspace EventClass = 1 << iota // K
	EventKeyevent                        // E
	EventGeneric                         // g
	EventString                          // $
	EventList                            // l
	EventSet                             // s
	EventHash                            // h
	EventZSet                            // z
	EventExpired                         // x
	EventEvicted                         // e
	EventStream                          // t
	EventMiss                            // m
	EventModule                          // d
	EventNew                             // n
)
