// Package scripts runs the calls that a Lua script makes, and tracks the scripts that run too long. It holds the rules that apply only
// to scripts: their flags, the slots and stripes that they may reach, and how they are stopped. Permissions, routes and execution are
// those of the request path, which it reaches through a Host. It does not know Lua.
package scripts

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Host is the worker that owns a Runner. Each method applies to the request that runs the script.
type Host interface {
	// Caller describes that request.
	Caller() Caller
	// Permit checks a call against the client's ACL rules and the databases that it may use.
	Permit(cmd *command.Command, argv [][]byte) resp.Error
	// Route returns the verdict that the client would get for a command on a slot.
	Route(at slot.Slot, write, several bool) command.Verdict
	// Serves reports whether the verdict on q is Local. Unlike Route, it ignores the client's ASKING and READONLY.
	Serves(q command.RouteQuery) bool
	// HasKey reports whether a key of an open slot is on this node. REQUIRES: its stripe is held.
	HasKey(v command.Verdict, key []byte) bool
	// Regrouping returns the error for a call whose keys are changing their group, or "".
	Regrouping(cmd *command.Command, argv [][]byte) resp.Error
	// GroupsChanged reports whether the key groups have changed since the slots were last computed.
	GroupsChanged() bool
	// SingleShard reports whether all slots are routed alike. A true result holds while the caller keeps its stripes.
	SingleShard() bool
	// Execute runs an admitted call.
	Execute(c *command.Ctx, cmd *command.Command, argv [][]byte)
	// Refused counts a call that was not admitted.
	Refused(cmd *command.Command, err resp.Error)
	// Published tells the entry node that the script is about to publish a message. REQUIRES: Caller.Forwarded.
	Published()
	// Interlude lets the event loop serve other clients, if there is a loop.
	Interlude()
}

// Caller describes the request that runs a script.
type Caller struct {
	Checked   bool // ACLs and holds apply
	Gated     bool // the gates apply
	Routed    bool // the router must accept the keys
	Replayed  bool // the script has run elsewhere, and cannot be killed
	Endpoint  bool // the client is connected to a cluster endpoint
	Forwarded bool // the request came from an entry node, which can send it elsewhere
	Reader    bool // the client is connected to a reader port
	Room      bool // the node was within maxmemory at admission

	Slot    int   // of the declared keys in cluster mode, or -1
	StartNs int64 // when the request began, or 0 for now
}

// Inputs are the parts of the node that all Runners use.
type Inputs struct {
	Store   *store.Store
	Gates   *gate.Word
	Barrier *barrier.Barrier
	Monitor *Monitor
	Holder  *Holder // the worker's
	Loops   int

	// These are nil outside cluster mode.
	RoutesVersion func() uint64
	Advisor       Advisor

	MultiSlot *stat.Counter // counts the scripts of endpoint clients that need one shard to own all slots
}

// Runner runs the scripts of one worker, which owns it. It admits, routes and locks each call of a script, and interrupts a slow
// script. A script cannot wait, so the Runner refuses a call that the barrier would delay. It repeats only a run that has had no effect.
type Runner struct {
	// Immutable.
	in     Inputs
	host   Host
	worker int
	txn    *store.Txn      // the worker's
	finder *command.Finder // likewise

	// The request path sets these before the script begins.
	allStripes bool          // see SetLocks
	exclusive  bool          // likewise
	admitted   []declaredKey // see AdmitKey
	unit       *Transaction  // see ServeTransactions

	scriptRun
	dropped  resp.Error // see Dropped
	caller   Caller
	refs     []command.KeyRef // of the call being admitted
	declared []command.KeyRef // in scriptArgv
}

// NewRunner returns the Runner of the worker with the given index, which owns txn and finder.
func NewRunner(in Inputs, host Host, worker int, txn *store.Txn, finder *command.Finder) *Runner {
	return &Runner{in: in, host: host, worker: worker, txn: txn, finder: finder}
}

// SetLocks says how the next script holds the Token, and whether it begins with all stripes.
func (s *Runner) SetLocks(mode Mode, allStripes bool) {
	s.exclusive, s.allStripes = mode == Exclusive, allStripes
}

// AdmitKey notes a declared key of the next script that exists in a migrating slot. The script may delete it and create it again.
func (s *Runner) AdmitKey(db int, key []byte) {
	s.admitted = append(s.admitted, declaredKey{db, string(key)})
}

// ForgetKeys undoes AdmitKey.
func (s *Runner) ForgetKeys() { s.admitted = s.admitted[:0] }

// ServeTransactions makes all scripts run as parts of cross-shard transactions.
func (s *Runner) ServeTransactions(t *Transaction) { s.unit = t }

// Running reports whether a script is between BeginScript and EndScript.
func (s *Runner) Running() bool { return s.on }

// Withheld returns the targets that redis.set_repl has switched off.
func (s *Runner) Withheld() journal.Targets { return s.withheld }

// Abandoned reports, once, that the last run has stopped without an effect. If resendTo is empty, the caller must repeat it as
// Exclusive. Otherwise that is the error with which the entry node sends it elsewhere.
func (s *Runner) Abandoned() (resendTo resp.Error, abandoned bool) {
	if !s.abandoned {
		return "", false
	}
	s.abandoned = false
	return s.resendTo, true
}

// Abandoning is like Abandoned, but does not reset the state.
func (s *Runner) Abandoning() bool { return s.abandoned }

// Trim frees the memory that an unusually large request has left.
func (s *Runner) Trim() {
	calls.Trim(&s.admitted)
	calls.Trim(&s.refs)
}

// scriptRun is the state of one run of a script.
type scriptRun struct {
	on             bool
	rules          command.ScriptRules
	readOnly       bool            // no writes may come
	dirty          bool            // a write command was called: what is refused later would leave half
	oom            bool            // above maxmemory when it began
	withheld       journal.Targets // by redis.set_repl
	db             int             // the caller's
	slot           int             // of the keys so far in cluster mode; -1: none yet
	multiSlot      bool            // it counts in Inputs.MultiSlot
	usedUndeclared bool            // it touched a slot whose stripe it did not hold
	stepping       bool            // each of its calls is a unit of its own; see BeginStepping
	abandoned      bool            // see Abandoned
	dataPeak       int64           // see effectsOverLimit
	start          int64
	served         int64       // when the loop last served others
	slow           *slowScript // set from busy-reply-threshold on
	out            resp.Writer

	// For an endpoint client; see endpoint.go.
	scriptArgv   [][]byte
	firstKey     []byte   // decides the slot
	needed       [][]byte // see neededKeys
	observed     observations
	declaredKeys [][]byte   // sorted; see declares
	lastDeclared int        // the index in declared that declares has found last without declaredKeys
	unbound      bool       // it has declared no key, and has had no effect
	repeatable   bool       // the entry node can send it elsewhere
	published    bool       // the entry node knows that it has published
	resendTo     resp.Error // with abandoned, the reason for declining it
}

// BeginScript implements command.Scripts: the reasons to refuse a run, in Redis' order.
func (s *Runner) BeginScript(c *command.Ctx, r command.ScriptRules) resp.Error {
	s.caller = s.host.Caller()
	gates := s.closedGates()
	oom := gates&gate.Memory != 0 && !s.caller.Room || s.unit != nil && s.unit.Full
	r.NoCluster = r.NoCluster && !s.anyKeyAllowed()
	if err := s.refuseRun(r, gates, oom); err != "" {
		return err
	}
	out := s.out
	s.scriptRun = scriptRun{
		on: true, rules: r, readOnly: r.ReadOnlyCall || !r.Compat && r.NoWrites, oom: oom && !(!r.Compat && r.AllowOOM),
		db: c.Sess.DB(), slot: s.caller.Slot, start: s.caller.StartNs, out: out,
	}
	if s.start == 0 {
		s.start = s.in.Monitor.clock()
	}
	if s.slot < 0 {
		s.ForgetKeys()
	}
	if c.Sess.Endpoint() || s.unit != nil {
		s.findFirstKey(c)
		s.repeatable = c.Nested == 0 && s.caller.Forwarded
	}
	c.Standing = command.StandingClock{}
	c.DontPropagate() // its commands propagate themselves
	return ""
}

// BeginStepping is BeginScript for a debugger, which passes each call to AdmitCall and then runs it as a request of its own.
func (s *Runner) BeginStepping(r command.ScriptRules) resp.Error {
	s.caller = s.host.Caller()
	if err := s.refuseRun(r, s.closedGates(), false); err != "" {
		return err
	}
	s.scriptRun = scriptRun{rules: r, readOnly: r.ReadOnlyCall || !r.Compat && r.NoWrites, stepping: true}
	return ""
}

// closedGates returns the closed gates that apply to the running script.
func (s *Runner) closedGates() gate.Set {
	switch {
	case s.caller.Gated:
		return s.in.Gates.Closed()
	case s.caller.Replayed:
		return 0
	}
	return s.in.Gates.Closed() & gate.LevelBits // the admission of a transaction cannot foresee what its script calls
}

func (s *Runner) refuseRun(r command.ScriptRules, gates gate.Set, oom bool) resp.Error {
	if r.Compat {
		if gates&gate.Stale != 0 {
			return resp.ErrMasterDown
		}
		return ""
	}
	if r.NoCluster && s.in.RoutesVersion != nil {
		return resp.ErrScriptNoCluster
	}
	if gates&gate.Stale != 0 && !r.AllowStale {
		return resp.ErrScriptStaleFlag
	}
	if !r.NoWrites {
		switch err := s.in.Gates.RefuseWrite(gates); {
		case err == resp.ErrStandby:
			return err
		case err == resp.ErrReadOnly || s.forReader():
			return resp.ErrScriptReadOnly
		case gates&gate.Disk != 0:
			return scriptMisconf(err)
		case r.ReadOnlyCall:
			return resp.ErrScriptWriteRO
		case err != "":
			return err
		}
	}
	if oom && !r.AllowOOM && !r.NoWrites {
		return resp.ErrScriptOOM
	}
	return ""
}

// scriptMisconf says for scripts why writes are refused.
func scriptMisconf(err resp.Error) resp.Error {
	if err == resp.ErrMisconfRDB {
		return resp.ErrScriptMisconfRDB
	}
	const head = len("MISCONF Errors writing to the AOF file: ")
	return resp.ErrScriptMisconfAOF(string(err[min(head, len(err)):]))
}

// EndScript implements command.Scripts.
func (s *Runner) EndScript(c *command.Ctx) (usedUndeclared bool) {
	if s.slow != nil {
		s.in.Monitor.removeSlow(s.slow)
	}
	c.Sess.Select(s.db)
	s.txn.SelectDB(s.db)
	s.on, s.slow, s.withheld = false, nil, 0
	s.scriptArgv, s.firstKey = nil, nil
	s.needed = nil
	if cap(s.out.Bytes()) > calls.KeptReply {
		s.out.Swap(nil)
	}
	s.out.Truncate(0)
	return s.usedUndeclared
}

// CallScript implements command.Scripts.
func (s *Runner) CallScript(c *command.Ctx, argv [][]byte, proto int) []byte {
	s.out.Truncate(0)
	s.out.Proto = proto
	if s.abandoned { // this run counts for nothing any more
		s.out.Error(resp.ErrScriptCrossSlot)
		return s.out.Bytes()
	}
	cmd, refusal := s.finder.Find(argv)
	defer s.txn.Forget() // the next call's arguments reuse the memory of these
	if err := s.AdmitCall(c, cmd, refusal != "", argv); err != "" {
		if !s.abandoned {
			s.host.Refused(cmd, err)
		}
		s.out.Error(err)
		return s.out.Bytes()
	}
	if s.unit != nil && s.unit.Intercept != nil {
		if reply := s.unit.Intercept(c.Sess.DB(), cmd, argv); reply != nil {
			return reply
		}
	}
	if s.repeatable && !s.published && cmd.Channels == command.PublishesTo && !cmd.HasKeys() {
		s.published = true
		s.host.Published()
	}
	out := c.Out
	c.Out, c.InScript = &s.out, true
	c.Effects.Withhold = s.withheld
	s.out.Max = s.rules.MemoryLimit
	s.host.Execute(c, cmd, argv)
	c.Effects.Withhold = 0
	c.Out, c.InScript, c.OnlySlots = out, false, nil
	s.txn.SelectDB(c.Sess.DB())
	return BoundedReply(&s.out)
}

// BoundedReply returns the reply in out, or an error reply if it reached the limit.
func BoundedReply(out *resp.Writer) []byte {
	full := out.Full()
	out.Max = 0
	if full {
		calls.DiscardReply(out, 0)
		out.Error(resp.ErrScriptReplyTooLong)
	}
	return out.Bytes()
}

// AdmitCall is the whole list of reasons to refuse a call of a script, in Redis' order.
func (s *Runner) AdmitCall(c *command.Ctx, cmd *command.Command, malformed bool, argv [][]byte) resp.Error {
	switch {
	case cmd == nil:
		return resp.ErrScriptUnknown
	case malformed:
		return resp.ErrScriptArity
	case cmd.Flags&command.NoScript != 0 && !s.in.Monitor.allowAll.Load():
		return resp.ErrScriptDenied
	}
	gates := s.closedGates()
	flags := cmd.FlagsOf(argv)
	if gates&gate.Stale != 0 && flags&command.Stale == 0 {
		return resp.ErrScriptStale
	}
	if err := cmd.RefuseAt(gates.Level()); err != "" {
		return err
	}
	if err := s.host.Permit(cmd, argv); err != "" {
		return err
	}
	if s.readOnly && flags&(command.Write|command.MayReplicate) != 0 || s.caller.Reader && changesNode(cmd, argv) {
		return s.errReadOnly()
	}
	if flags&command.Write != 0 && !s.dirty {
		if err := s.in.Gates.RefuseWrite(gates); err != "" {
			return err
		}
	}
	if s.oom && !s.dirty && flags&command.DenyOOM != 0 {
		return resp.ErrOOM
	}
	if flags&(command.Write|command.MayReplicate) != 0 && s.effectsOverLimit(len(c.Effects.Buf)) {
		return resp.ErrScriptWritesTooLong
	}
	if cmd.Pattern != nil {
		if err := s.confinePattern(c, cmd.Pattern(argv)); err != "" || c.OnlySlots != nil {
			return err
		}
	}
	if s.unit != nil {
		if err := s.confineToUnit(cmd, argv); err != "" {
			return err
		}
	} else if !s.stepping {
		if err := s.lockCall(c, cmd, argv, flags); err != "" {
			return err
		}
		if s.meetsHold(cmd, argv, flags) {
			return errScriptHeld
		}
	}
	if flags&command.Write != 0 {
		if s.slow != nil && !s.slow.become(written) {
			return resp.Error("ERR " + s.slow.killReason())
		}
		s.dirty = true
	}
	return ""
}

// forReader reports whether the script's client is connected to a reader port.
func (s *Runner) forReader() bool { return s.caller.Reader || s.unit != nil && s.unit.Reader }

// errReadOnly refuses a write of a read-only script. An entry node sends all scripts of a reader in that form, but the reader expects
// the error of a replica.
func (s *Runner) errReadOnly() resp.Error {
	if s.forReader() {
		return resp.ErrReadOnly
	}
	return resp.ErrScriptWrite
}

// changesNode reports whether a call changes the node or the cluster, as CLUSTER FORGET and SLOWLOG RESET do. Redis permits these
// calls in a read-only script.
func changesNode(cmd *command.Command, argv [][]byte) bool {
	return cmd.Flags&command.Admin != 0 && cmd.Dist.TraitsOf(argv)&dist.Reports == 0
}

// effectsOverLimit reports whether a script has buffered too many writes for the AOF, replicas, or blocked and tracking
// clients. They leave at its end, so rewriting one key in a loop would use unbounded memory. The allowance of twice the data set
// lets a script load or delete any amount of data.
func (s *Runner) effectsOverLimit(effects int) bool {
	over := func() bool { return int64(max(effects, s.txn.NoteBytes())-s.rules.MemoryLimit) > 2*s.dataPeak }
	if s.rules.MemoryLimit == 0 || !over() {
		return false
	}
	s.dataPeak = max(s.dataPeak, s.in.Store.UsedBytes(), s.txn.UsedBytes())
	return over()
}

// ScriptAllowed implements command.Scripts.
func (s *Runner) ScriptAllowed(c *command.Ctx, argv [][]byte) (ok, known bool) {
	cmd, _ := s.finder.Find(argv)
	if cmd == nil {
		return false, false
	}
	u := c.Sess.User()
	if u == nil || !s.caller.Checked {
		return true, true
	}
	in := command.Selection{DB: c.Sess.DB(), Databases: s.in.Store.Databases()} // a debugger has no Txn between its calls
	why, _ := cmd.PermissionIn(in, u, argv, &s.refs)
	return why == acl.Allowed, true
}

// ScriptRepl implements command.Scripts.
func (s *Runner) ScriptRepl(_ *command.Ctx, to journal.Targets) {
	s.withheld = journal.ToAll &^ to
}

// interludeEvery is how often a script over its time lets its loop serve others.
const interludeEvery = int64(time.Millisecond)

// ScriptInterrupt implements command.Scripts.
func (s *Runner) ScriptInterrupt(c *command.Ctx) string {
	if s.abandoned {
		return "the script is run again without other scripts"
	}
	if s.in.Monitor.stopping.Load() {
		return s.drop(c, closingReason)
	}
	now := s.seenAlive()
	if s.unit != nil {
		return s.unit.interrupt(now-s.start, s.in.Monitor.limitNs.Load())
	}
	if s.slow == nil {
		limit := s.in.Monitor.limitNs.Load()
		if limit <= 0 || now-s.start < limit {
			return ""
		}
		s.slow = &slowScript{
			name: s.rules.Name, eval: s.rules.Eval, replayed: s.caller.Replayed, argv: calls.CloneArgv(c.Argv), start: s.start,
			worker: s.worker, ended: make(chan struct{}),
		}
		if s.dirty {
			s.slow.state.Store(written)
		}
		s.in.Monitor.addSlow(s.slow)
	}
	if now-s.served >= interludeEvery {
		s.served = now
		s.host.Interlude()
		if drop := s.in.Monitor.hooks.Drop; drop != nil && drop(!s.mayStop(c)) {
			return s.drop(c, "Script killed by SHUTDOWN NOSAVE.")
		}
	}
	if s.slow.state.Load() == killed {
		return s.slow.killReason()
	}
	return ""
}

const closingReason = "Script killed because the node is closing."

// mayStop reports whether the running script can end without leaving half of itself or of a transaction.
func (s *Runner) mayStop(c *command.Ctx) bool { return !s.dirty && c.Nested == 0 }

// drop returns the reason with which the running script ends because the node does.
func (s *Runner) drop(c *command.Ctx, reason string) string {
	if !s.mayStop(c) {
		s.in.Monitor.notePartialWrites()
		s.dropped = resp.Error("ERR " + reason)
	}
	return reason
}

// Dropped returns the reply to a request whose script was dropped halfway, or "". Such a request must run no further command,
// and journal nothing.
func (s *Runner) Dropped() resp.Error { return s.dropped }

// ForgetDropped ends that request.
func (s *Runner) ForgetDropped() { s.dropped = "" }

// killWait bounds the wait for a killed script, which cannot stop in the middle of a command.
const killWait = time.Second

// KillScript implements command.Scripts. It waits for a script on another loop to end, so that the client's next request does
// not get BUSY. A script on this loop ends before the loop reads again.
func (s *Runner) KillScript(eval bool) resp.Error {
	slow, err := s.in.Monitor.killableScript(eval)
	if err != "" {
		return err
	}
	first := slow.state.Load() == unwritten
	if !slow.become(killed) {
		return resp.ErrUnkillable
	}
	if first && slow.worker != s.worker {
		select {
		case <-slow.ended:
		case <-time.After(killWait):
		}
	}
	return ""
}

// SlowScript implements command.Scripts.
func (s *Runner) SlowScript() (command.RunningScript, bool) {
	slow := s.in.Monitor.oldestSlow()
	if slow == nil {
		return command.RunningScript{}, false
	}
	return command.RunningScript{Name: slow.name, Eval: slow.eval, Argv: slow.argv, DurationMs: (s.in.Monitor.clock() - slow.start) / 1e6}, true
}
