package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// scriptHost is the part of the request path that a script's calls use.
type scriptHost interface {
	Call(c *command.Ctx, cmd *command.Command, argv [][]byte)
	permitScript(u *acl.User, cmd *command.Command, argv [][]byte) resp.Error
	mayUseAnyKey(c *client) bool
	hasKey(v command.Verdict, key []byte) bool
	fenced(cmd *command.Command, argv [][]byte) bool
}

// scriptRunner implements command.Scripts for one worker. It admits, routes and locks each call of a script, and interrupts slow
// scripts. A script cannot wait, so the runner refuses a call that the barrier would delay.
type scriptRunner struct {
	// Immutable.
	host         scriptHost
	cur          *callState
	finder       *command.Finder
	store        *store.Store
	router       Router    // nil outside cluster mode
	endpoint     *Endpoint // likewise
	gates        *gate.Word
	barrier      *barrier.Barrier
	monitor      *scriptMonitor
	observer     Observer
	multiSlot    *stat.Counter
	clock        func() int64
	advisor      ScriptAdvisor // may be nil
	resends      func() bool   // see Endpoint.ResendsScripts
	severalLoops bool

	// Owned by the worker's goroutine. The request path sets these before the script begins.
	whole    bool        // all stripes are held
	admitted []movingKey // the declared keys, if their slot is migrating
	unit     *unitCall   // nil except in an Executor

	// Owned by the worker's goroutine.
	scriptRun
	refs     []command.KeyRef // of the call being admitted
	declared []command.KeyRef // in scriptArgv
}

var _ command.Scripts = (*worker)(nil)

// scriptRun is the state of one run of a script.
type scriptRun struct {
	on       bool
	rules    command.ScriptRules
	readOnly bool            // no writes may come
	dirty    bool            // a write command was called: what is refused later would leave half
	oom      bool            // above maxmemory when it began
	withheld command.Targets // by redis.set_repl
	db       int             // the caller's
	slot     int             // of the keys so far in cluster mode; -1: none yet
	spread   bool            // it counts in Stats.MultiSlotScripts
	strayed  bool            // it touched a slot whose stripe it did not hold
	apart    bool            // each of its calls is a unit of its own; see Debugger
	anew     bool            // it could not have that stripe, and is run again with all
	dataPeak int64           // see effectsOverLimit
	start    int64
	served   int64       // when the loop last served others
	slow     *slowScript // set from busy-reply-threshold on
	out      resp.Writer

	// For an endpoint client; see scriptslot.go.
	scriptArgv [][]byte
	firstKey   []byte     // decides the slot
	unbound    bool       // it has declared no key, and has had no effect
	repeatable bool       // the entry node can send it elsewhere
	published  bool       // the entry node has been sent LinkPublished
	resendTo   resp.Error // with anew, the reason for declining it
}

// BeginScript implements command.Scripts: the reasons to refuse a run, in Redis' order.
func (s *scriptRunner) BeginScript(c *command.Ctx, r command.ScriptRules) resp.Error {
	gates := s.closedGates()
	oom := gates&GateMemory != 0 && !s.cur.room || s.unit != nil && s.unit.full
	r.NoCluster = r.NoCluster && !s.anyKeyAllowed()
	if err := s.refuseRun(r, gates, oom); err != "" {
		return err
	}
	out := s.out
	s.scriptRun = scriptRun{
		on: true, rules: r, readOnly: r.ReadOnlyCall || !r.Compat && r.NoWrites, oom: oom && !(!r.Compat && r.AllowOOM),
		db: c.Sess.DB(), slot: -1, start: s.cur.ended, out: out,
	}
	if s.start == 0 {
		s.start = s.clock()
	}
	if s.cur.client.policy.routed && len(s.cur.slots) > 0 {
		s.slot = int(s.cur.slots[0])
	} else {
		s.admitted = s.admitted[:0]
	}
	if c.Sess.Endpoint() || s.unit != nil {
		s.findFirstKey(c)
		s.repeatable = c.Nested == 0 && s.cur.client.isLink.Load()
	}
	c.Standing = command.StandingClock{}
	c.DontPropagate() // its commands propagate themselves
	return ""
}

// closedGates returns the closed gates that apply to the running script.
func (s *scriptRunner) closedGates() Gate {
	if !s.cur.client.policy.gatedScripts {
		return 0
	}
	return s.gates.Closed()
}

func (s *scriptRunner) refuseRun(r command.ScriptRules, gates Gate, oom bool) resp.Error {
	if r.Compat {
		if gates&GateStale != 0 {
			return resp.ErrMasterDown
		}
		return ""
	}
	if r.NoCluster && s.router != nil {
		return resp.ErrScriptNoCluster
	}
	if gates&GateStale != 0 && !r.AllowStale {
		return resp.ErrScriptStaleFlag
	}
	if !r.NoWrites {
		switch err := s.gates.RefuseWrite(gates); {
		case err == resp.ErrStandby:
			return err
		case err == resp.ErrReadOnly:
			return resp.ErrScriptReadOnly
		case gates&GateDisk != 0:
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
func (s *scriptRunner) EndScript(c *command.Ctx) (strayed bool) {
	if s.slow != nil {
		s.monitor.removeSlow(s.slow)
	}
	c.Sess.Select(s.db)
	s.cur.txn.SelectDB(s.db)
	s.on, s.slow, s.withheld = false, nil, 0
	s.scriptArgv, s.firstKey = nil, nil
	s.cur.ended = 0
	if cap(s.out.Bytes()) > keptReply {
		s.out.Swap(nil)
	}
	s.out.Truncate(0)
	return s.strayed
}

// keptReply is how much room for the replies of a script's calls stays with the worker.
const keptReply = 64 << 10

// CallScript implements command.Scripts.
func (s *scriptRunner) CallScript(c *command.Ctx, argv [][]byte, proto int) []byte {
	s.out.Truncate(0)
	s.out.Proto = proto
	if s.anew { // this run counts for nothing any more
		s.out.Error(resp.ErrScriptCrossSlot)
		return s.out.Bytes()
	}
	cmd, refusal := s.finder.Find(argv)
	defer s.cur.txn.Forget() // the next call's arguments reuse the memory of these
	if err := s.admitCall(c, cmd, refusal != "", argv); err != "" {
		s.observer.Rejected(s.cur.index, cmd, err)
		s.out.Error(err)
		return s.out.Bytes()
	}
	if s.unit != nil && s.unit.intercept != nil {
		if reply := s.unit.intercept(c.Sess.DB(), cmd, argv); reply != nil {
			return reply
		}
	}
	if s.repeatable && !s.published && cmd.Channels == command.PublishesTo && !cmd.HasKeys() {
		s.published = true
		s.cur.client.out.RawString(">1\r\n+" + LinkPublished + "\r\n") // the script's reply has not begun
	}
	out := c.Out
	c.Out, c.InScript = &s.out, true
	c.Effects.Withhold = s.withheld
	s.cur.ended = 0 // the time since the last call is the script's own
	s.out.Max = s.rules.MemoryLimit
	s.host.Call(c, cmd, argv)
	c.Effects.Withhold = 0
	c.Out, c.InScript, c.OnlySlots = out, false, nil
	s.cur.txn.SelectDB(c.Sess.DB())
	return scriptReply(&s.out)
}

// scriptReply returns the reply in out, or an error reply if it reached the limit.
func scriptReply(out *resp.Writer) []byte {
	full := out.Full()
	out.Max = 0
	if full {
		discardReply(out, 0)
		out.Error(resp.ErrScriptReplyTooLong)
	}
	return out.Bytes()
}

// admitCall is the whole list of reasons to refuse a call of a script, in Redis' order.
func (s *scriptRunner) admitCall(c *command.Ctx, cmd *command.Command, malformed bool, argv [][]byte) resp.Error {
	switch {
	case cmd == nil:
		return resp.ErrScriptUnknown
	case malformed:
		return resp.ErrScriptArity
	case cmd.Flags&command.NoScript != 0 && !s.monitor.allowAll.Load():
		return resp.ErrScriptDenied
	}
	gates := s.closedGates()
	flags := cmd.FlagsOf(argv)
	if gates&GateStale != 0 && flags&command.Stale == 0 {
		return resp.ErrScriptStale
	}
	if gates&GateMixedReleases != 0 && flags&command.NewFormat != 0 {
		return resp.ErrMixedReleases
	}
	if u := c.Sess.User(); u != nil && !u.MayAll() && s.cur.client.policy.checked {
		if err := s.host.permitScript(u, cmd, argv); err != "" {
			return err
		}
	}
	if s.cur.client.policy.checked && s.endpoint.withholdsDatabase(c.Sess.DB(), cmd, argv) {
		return errSoleDatabase
	}
	if s.readOnly && flags&(command.Write|command.MayReplicate) != 0 {
		return resp.ErrScriptWrite
	}
	if flags&command.Write != 0 && !s.dirty {
		if err := s.gates.RefuseWrite(gates); err != "" {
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
	} else if !s.apart {
		if err := s.lockCall(c, cmd, argv, flags); err != "" {
			return err
		}
		if s.meetsHold(cmd, argv, flags) {
			return errScriptHeld
		}
	}
	if flags&command.Write != 0 {
		s.dirty = true
		if s.slow != nil {
			s.slow.wrote.Store(true)
		}
	}
	return ""
}

// effectsOverLimit reports whether a script has buffered too many writes for the AOF, replicas, or blocked and tracking
// clients. They leave at its end, so rewriting one key in a loop would use unbounded memory. The allowance of twice the data set
// lets a script load or delete any amount of data.
func (s *scriptRunner) effectsOverLimit(effects int) bool {
	over := func() bool { return int64(max(effects, s.cur.txn.NoteBytes())-s.rules.MemoryLimit) > 2*s.dataPeak }
	if s.rules.MemoryLimit == 0 || !over() {
		return false
	}
	s.dataPeak = max(s.dataPeak, s.store.UsedBytes(), s.cur.txn.UsedBytes())
	return over()
}

// ScriptAllowed implements command.Scripts.
func (s *scriptRunner) ScriptAllowed(c *command.Ctx, argv [][]byte) (ok, known bool) {
	cmd, _ := s.finder.Find(argv)
	if cmd == nil {
		return false, false
	}
	u := c.Sess.User()
	if u == nil || !s.cur.client.policy.checked {
		return true, true
	}
	why, _ := cmd.PermissionIn(c.Selection(), u, argv, &s.refs)
	return why == acl.Allowed, true
}

// ScriptRepl implements command.Scripts.
func (s *scriptRunner) ScriptRepl(_ *command.Ctx, to command.Targets) {
	s.withheld = command.ToAll &^ to
}

// interludeEvery is how often a script over its time lets its loop serve others.
const interludeEvery = int64(time.Millisecond)

// ScriptInterrupt implements command.Scripts.
func (s *scriptRunner) ScriptInterrupt(c *command.Ctx) string {
	if s.anew {
		return "the script is run again with all stripes"
	}
	if s.monitor.stopping.Load() {
		c.Effects.Clear()
		return "Script killed because the node is closing."
	}
	now := s.clock()
	s.monitor.lastSeen.Store(now)
	if s.unit != nil {
		return s.unit.interrupt(now-s.start, s.monitor.limitNs.Load())
	}
	if s.slow == nil {
		limit := s.monitor.limitNs.Load()
		if limit <= 0 || now-s.start < limit {
			return ""
		}
		s.slow = &slowScript{
			name: s.rules.Name, eval: s.rules.Eval, replayed: s.cur.client.policy.replays, argv: cloneArgv(c.Argv), start: s.start,
			worker: s.cur.index, ended: make(chan struct{}),
		}
		s.slow.wrote.Store(s.dirty)
		s.monitor.addSlow(s.slow)
	}
	if conn := s.cur.client.conn; conn != nil && now-s.served >= interludeEvery {
		s.served = now
		client, argv := s.cur.client, s.cur.argv
		conn.Loop().Interlude()
		s.cur.client, s.cur.argv = client, argv
	}
	if s.slow.die.Load() {
		c.Effects.Clear() // the node ends without saving: nothing of it shall remain anywhere
		return "Script killed by SHUTDOWN NOSAVE."
	}
	if s.slow.killed.Load() {
		if s.slow.eval {
			return "Script killed by user with SCRIPT KILL..."
		}
		return "Script killed by user with FUNCTION KILL."
	}
	return ""
}

// killWait bounds the wait for a killed script, which cannot stop in the middle of a command.
const killWait = time.Second

// KillScript implements command.Scripts. It waits for a script on another loop to end, so that the client's next request does
// not get BUSY. A script on this loop ends before the loop reads again.
func (s *scriptRunner) KillScript(eval bool) resp.Error {
	slow, err := s.monitor.killableScript(eval)
	if err != "" {
		return err
	}
	if first := !slow.killed.Swap(true); first && slow.worker != s.cur.index {
		select {
		case <-slow.ended:
		case <-time.After(killWait):
		}
	}
	return ""
}

// SlowScript implements command.Scripts.
func (s *scriptRunner) SlowScript() (command.RunningScript, bool) {
	slow := s.monitor.oldestSlow()
	if slow == nil {
		return command.RunningScript{}, false
	}
	return command.RunningScript{Name: slow.name, Eval: slow.eval, Argv: slow.argv, DurationMs: (s.clock() - slow.start) / 1e6}, true
}
