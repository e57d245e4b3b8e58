// Package plan turns a command or a transaction whose keys span slots into a txn.Unit, and the unit's results into the client's
// reply. It knows commands and slots, but not shards, so whether it accepts a request never depends on where the slots are.
package plan

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
)

// The refusals. Each starts like Redis's, which some clients match.
const (
	errUnsupported = resp.ErrCrossSlot + ". This command cannot span shards: give its keys a common hash tag"
	errPattern     = resp.ErrCrossSlot + ". SORT with a pattern cannot pass its result to another slot"
	// ErrTooLarge refuses a unit whose arguments or operands exceed the limit.
	ErrTooLarge = resp.ErrCrossSlot + ", and their data exceeds cluster-cross-shard-max-size: give them a common hash tag"
	// ErrReplyTooLarge refuses a unit whose reads return too much, or replaces the reply of a read that follows a write.
	ErrReplyTooLarge resp.Error = "ERR The reply is too large for a cross-shard transaction; see cluster-cross-shard-max-size"
)

// readFactor times the size limit bounds the replies to a unit's reads. Without a bound, a read in an intent could exhaust the
// memory of the primary, and then of each successor.
const readFactor = 16

// Command is a client's command and its database.
type Command struct {
	Cmd  *command.Command
	Argv [][]byte
	DB   int

	// Plan sets these.
	groups  *slot.Groups
	derived map[slot.Slot][]string // the derived keys of the whole request
}

// Request is a command, or a transaction with the slots of its watched keys.
type Request struct {
	Commands []Command
	Multi    bool
	Watched  []slot.Slot
	User     string
	Login    forwarding.Login
	Proto    int
	Groups   *slot.Groups
	// Conditional is the EXEC of a transaction if it has conditions, and otherwise nil.
	Conditional *Command
	// Level is the cluster's feature level. 0 stands for feature.Latest.
	Level feature.Level
	// Scripts are the scripts of its EVALSHA commands, as far as the entry node knows them.
	Scripts [][]byte
	// Advise, if set, returns the advice on key groups for a script that has failed because it needs these keys in one slot.
	Advise func(script string, keys [][]byte) string
	// Full says that a shard is out of memory. A script then runs as on a full server, so that it can still free memory.
	// REQUIRES: the request is one script.
	Full bool
	// Reader says that the client is connected to a reader port.
	Reader bool
	// RunOnEntry runs the command at an index of Commands as if the client had sent it alone, and returns the reply.
	RunOnEntry func(index int) []byte
	// Caller is required if a command runs a script.
	Caller Caller
	// Denied receives the different calls that the permissions have refused in scripts on copies, up to maxDenials.
	Denied []dispatch.DeniedCall

	// CopiedBytes is the size of the values that the last attempt has copied to the entry node. The plan sets it.
	CopiedBytes int64
	// LackedCopies says that the last attempt has had no effect, because it needs a new plan with more copies. The plan sets it.
	LackedCopies bool
	// linked are the keys that compaction rules link to copied ones.
	linked  []extraKey
	derived derivedKeys
}

func (r *Request) level() feature.Level { return cmp.Or(r.Level, feature.Latest) }

// Plan is the way to run a Request.
type Plan struct {
	// Unit has no Ops and no Watched if the reply needs no shard.
	Unit txn.Unit
	// Reply turns txn.Result.Replies into the client's reply. It returns nil if a reply that it needs was lost.
	Reply func(replies [][]byte) []byte
	// Wait is set for a blocking command.
	Wait *Wait
	// Splittable is set if a cache may run the Ops without isolation.
	Splittable bool
}

// Wait says how a blocking command continues after a null reply.
type Wait struct {
	Keys    [][]byte
	Timeout time.Duration // 0 is forever
	// Again is the command of the next attempt. Plan.Reply may change it.
	Again Command
	// timeoutAt is the index of the timeout in Again.Argv.
	timeoutAt int
}

// Queue names the commands that wait for the same data.
func (w *Wait) Queue() string {
	argv := slices.Clone(w.Again.Argv)
	argv[w.timeoutAt] = strconv.AppendInt(nil, int64(w.Again.DB), 10)
	return string(resp.AppendCommand(nil, argv...))
}

// Planner is safe for concurrent use.
type Planner struct {
	scratch *scratchPool
	limit   func() int64
}

// New returns a Planner. maxBytes returns the limit on a unit's arguments, and on its operands.
func New(table *command.Table, databases int, maxBytes func() int64) *Planner {
	return &Planner{scratch: newScratchPool(table, databases), limit: maxBytes}
}

// Close frees the planner's memory. No plan may be in use.
func (p *Planner) Close() { p.scratch.close() }

// builder collects the plan of one request.
type builder struct {
	*Planner
	request  *Request
	plan     Plan
	proto    int
	maxBytes int64
}

// Plan returns the plan for r, or the error that the client gets.
func (p *Planner) Plan(r *Request) (*Plan, resp.Error) {
	b := &builder{Planner: p, request: r, proto: r.Proto, maxBytes: min(p.limit(), math.MaxInt64/2/readFactor)}
	b.plan.Unit = txn.Unit{
		Watched: r.Watched, Scripts: r.Scripts, User: r.User, Login: uint8(r.Login), Proto: r.Proto, Full: r.Full, Reader: r.Reader,
		MaxOperandBytes: b.maxBytes, MaxReadBytes: readFactor * b.maxBytes,
	}
	size := r.planDerived()
	for i, c := range r.Commands {
		r.Commands[i].groups = r.Groups
		if c.Cmd.LowerName() == "restore" && len(c.Argv) > 4 { // the owner must not take a client's "EVENTS" for a write-back
			c.Argv[4] = bytes.ToLower(c.Argv[4])
		}
		size += txn.Size([]txn.Call{{Argv: c.Argv}}) + repeatedBytes(c)
		if size > b.maxBytes {
			return nil, ErrTooLarge
		}
	}
	var refusal resp.Error
	if r.Multi {
		refusal = b.transaction(r)
	} else {
		refusal = b.command(r.Commands[0])
	}
	if refusal != "" {
		return nil, refusal
	}
	return &b.plan, ""
}

func (b *builder) command(c Command) resp.Error {
	keys := keysOf(c)
	switch {
	case !dispatch.Executable(c.Cmd) || len(keys) == 0:
		return errUnsupported
	case dispatch.UnitFlags(c.Cmd, c.Argv)&command.WholeDB != 0, c.sortsByPattern():
		return errPattern
	}
	switch c.Cmd.Dist.Split {
	case dist.Copy:
		b.compute(c)
	case dist.ConcatByKey, dist.ConcatByItem, dist.SumByKey, dist.SetByKey:
		b.plan.Reply, b.plan.Splittable = b.split(c, keys), c.Cmd.Dist.Has(dist.Relaxable)
	case dist.SetWithOptions, dist.SetIfAbsent:
		b.plan.Reply = b.split(c, keys)
		if b.plan.Reply == nil {
			b.setIf(c, keys)
		}
	case dist.SetPaths:
		b.setPaths(c)
	case dist.ReadStreams, dist.ReadGroup:
		b.readStreams(c, keys)
	case dist.PopFirst:
		b.pop(c, keys)
	case dist.MoveElement:
		b.moveElement(c)
	case dist.MoveElements:
		b.moveElements(c)
	case dist.MoveMember:
		b.moveMember(c)
	case dist.MoveScored:
		b.moveScored(c)
	case dist.MoveScoredMembers:
		b.moveScoredMembers(c)
	default:
		if c.Cmd.Group == command.TimeSeries {
			return command.ErrRuleAcrossSlots
		}
		return errUnsupported
	}
	return ""
}

func keysOf(c Command) []command.KeyRef {
	var refs []command.KeyRef
	if c.Cmd.Dist.Has(dist.Relaxable) {
		refs = make([]command.KeyRef, 0, len(c.Argv)/2)
	}
	refs, _ = c.Cmd.KeysOf(c.Argv, refs, true)
	return refs
}

// spans reports whether keys are in several slots.
func (c Command) spans(keys []command.KeyRef) bool {
	return len(keys) > 1 && slices.ContainsFunc(keys[1:], func(k command.KeyRef) bool { return c.slot(k) != c.slot(keys[0]) })
}

func (c Command) writes() bool {
	return dispatch.UnitFlags(c.Cmd, c.Argv)&(command.Write|command.MayReplicate) != 0
}

func (c Command) runsScript() bool { return c.Cmd.Flags&command.RunsScript != 0 }

// run adds argv, which is c or a part of it, and returns the index of its reply.
func (b *builder) run(c Command, at slot.Slot, argv [][]byte) int {
	u := &b.plan.Unit
	u.Ops = append(u.Ops, txn.Op{Call: txn.Call{DB: c.DB, Argv: argv}, Slot: at, Write: c.writes()})
	u.Checks = append(u.Checks, txn.Op{Call: check(Command{Cmd: c.Cmd, Argv: argv, DB: c.DB}), Slot: at})
	return len(u.Ops) - 1
}

// longArgument is the length from which an argument that is not a key is left out of a permission check.
const longArgument = 1024

// check returns c for a shard to admit. A command with channels or patterns stays whole, because its permission depends on them.
func check(c Command) txn.Call {
	argv := c.Argv
	if dispatch.UnitFlags(c.Cmd, argv)&(command.PubSub|command.WholeDB) == 0 && slices.ContainsFunc(argv, func(arg []byte) bool { return len(arg) > longArgument }) {
		argv = make([][]byte, len(c.Argv))
		for i, arg := range c.Argv {
			if len(arg) <= longArgument {
				argv[i] = arg
			}
		}
		for _, key := range keysOf(c) {
			argv[key.Index] = c.Argv[key.Index]
		}
		if c.Cmd.Dist.Script == dist.ByFunction {
			argv[1] = c.Argv[1] // the shard looks up the function's library
		}
	}
	return txn.Call{DB: c.DB, Argv: argv}
}

// probe adds a read of a planned unit, and returns the index of its reply. The first of args is the key.
func (b *builder) probe(db int, mayWrite bool, name string, args ...[]byte) int {
	op := b.newOp(db, name, args...)
	op.Write = mayWrite
	b.plan.Unit.Ops = append(b.plan.Unit.Ops, op)
	return len(b.plan.Unit.Ops) - 1
}

// newOp returns a write whose first argument is its key.
func (b *builder) newOp(db int, name string, args ...[]byte) txn.Op {
	return txn.Op{Call: txn.Call{DB: db, Argv: append([][]byte{[]byte(name)}, args...)}, Slot: b.request.Groups.Of(args[0]), Write: true}
}

// receiving marks a write as the one that stores a moved value.
func receiving(op txn.Op) txn.Op {
	op.Receives = true
	return op
}

// planned completes a unit whose writes depend on the replies to its probes. decide returns the writes, and a function
// that builds the client's reply from their replies. Every probed shard checks that the client may run the original
// command c.
func (b *builder) planned(c Command, decide step) {
	b.decideBy(decide)
	b.plan.Unit.Admit = append(b.plan.Unit.Admit, check(c))
}

func (b *builder) decideBy(decide step) {
	var reply merge
	b.plan.Unit.Plan = func(probed [][]byte) (writes []txn.Op) {
		writes, reply = decide(probed)
		return writes
	}
	b.plan.Reply = func(replies [][]byte) []byte { return reply(replies) }
}

// simulate runs c on empty keys after setup, and returns the reply.
func (b *builder) simulate(c Command, setup ...txn.Op) []byte {
	return b.scratch.use(func(s *scratch) []byte {
		for _, op := range setup {
			s.do(op.DB, op.Argv...)
		}
		s.nowMs, s.proto = time.Now().UnixMilli(), b.proto
		if !b.request.Multi {
			return s.do(c.DB, c.Argv...)
		}
		s.exec.Begin(s.nowMs, onlyStripe) // a blocking command may give another null reply in a transaction
		defer s.exec.End()
		return s.exec.Call(c.DB, b.proto, c.Argv, nil, true, 0)
	})
}

// validate is simulate, but makes an error the plan's reply.
func (b *builder) validate(c Command, setup ...txn.Op) (reply []byte, valid bool) {
	reply = b.simulate(c, setup...)
	if isError(reply) {
		b.plan.Reply = fixed(reply)
	}
	return reply, !isError(reply)
}

// merge derives a client's reply from the replies of a unit, or returns nil if one of those was lost.
type merge func(replies [][]byte) []byte

func fixed(reply []byte) merge { return func([][]byte) []byte { return reply } }
func pick(i int) merge         { return func(replies [][]byte) []byte { return replies[i] } }

func isError(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }

// IsNull reports whether a reply is null in either protocol.
func IsNull(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("_")) || bytes.HasPrefix(reply, []byte("*-")) || bytes.HasPrefix(reply, []byte("$-"))
}

func header(kind byte, n int) []byte {
	return append(strconv.AppendInt([]byte{kind}, int64(n), 10), '\r', '\n')
}

func errorReply(err resp.Error) []byte { return []byte("-" + string(err) + "\r\n") }

// cutHeader returns the number in the first line of a reply, and the rest.
func cutHeader(reply []byte) (n int64, rest []byte) {
	line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(line) > 0 {
		n, _ = strconv.ParseInt(string(line[1:]), 10, 64)
	}
	return n, rest
}

func number(reply []byte) int64 {
	n, _ := cutHeader(reply)
	return n
}

// bulk returns the string at the start of reply.
func bulk(reply []byte) []byte {
	n, rest := cutHeader(reply)
	return rest[:min(max(n, 0), int64(len(rest)))]
}

// cutValue splits off the first of several encoded values, which consist of arrays, strings, integers and nulls.
func cutValue(values []byte) (first, rest []byte) {
	n, rest := cutHeader(values)
	switch {
	case n < 0 || len(rest) == 0:
	case values[0] == '$':
		rest = rest[min(n+2, int64(len(rest))):]
	case values[0] == '*':
		for ; n > 0 && len(rest) > 0; n-- {
			_, rest = cutValue(rest)
		}
	}
	return values[:len(values)-len(rest)], rest
}

// bulks returns the strings of an array.
func bulks(reply []byte) (all [][]byte) {
	for _, rest := cutHeader(reply); len(rest) > 0; _, rest = cutValue(rest) {
		all = append(all, bulk(rest))
	}
	return all
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
