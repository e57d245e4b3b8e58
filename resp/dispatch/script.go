package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// scriptRun is the script a worker runs. It is part of the worker and used again.
type scriptRun struct {
	// Owned by the worker's goroutine.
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
}

// BeginScript implements command.Scripts: the reasons to refuse a run, in Redis' order.
func (w *worker) BeginScript(c *command.Ctx, r command.ScriptRules) resp.Error {
	d := w.d
	gates := w.scriptGates()
	oom := gates&GateMemory != 0 && !w.room
	r.NoCluster = r.NoCluster && !w.mayUseAnyKey(w.client)
	if err := refuseScript(r, gates, oom, d); err != "" {
		return err
	}
	s := &w.script
	out := s.out
	*s = scriptRun{
		on: true, rules: r, readOnly: r.ReadOnlyCall || !r.Compat && r.NoWrites, oom: oom && !(!r.Compat && r.AllowOOM),
		db: c.Sess.DB(), slot: -1, start: w.ended, out: out,
	}
	if s.start == 0 {
		s.start = d.clock()
	}
	if w.client.policy.routed && len(w.slots) > 0 {
		s.slot = int(w.slots[0])
	} else {
		w.admitted = w.admitted[:0]
	}
	c.Standing = command.StandingClock{}
	c.DontPropagate() // its commands propagate themselves
	return ""
}

// scriptGates returns the closed gates that apply to the running script.
func (w *worker) scriptGates() Gate {
	if !w.client.policy.gatedScripts {
		return 0
	}
	return Gate(w.d.gates.Load())
}

func refuseScript(r command.ScriptRules, gates Gate, oom bool, d *Dispatcher) resp.Error {
	if r.Compat {
		if gates&GateStale != 0 {
			return resp.ErrMasterDown
		}
		return ""
	}
	if r.NoCluster && d.router != nil {
		return resp.ErrScriptNoCluster
	}
	if gates&GateStale != 0 && !r.AllowStale {
		return resp.ErrScriptStaleFlag
	}
	if !r.NoWrites {
		if gates&GateReadOnly != 0 {
			return resp.ErrScriptReadOnly
		}
		if gates&GateDisk != 0 {
			return scriptMisconf(*d.misconf.Load())
		}
		if r.ReadOnlyCall {
			return resp.ErrScriptWriteRO
		}
		if gates&GateReplicas != 0 {
			return resp.ErrNoReplicas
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
func (w *worker) EndScript(c *command.Ctx) (strayed bool) {
	s := &w.script
	if s.slow != nil {
		w.d.scriptMonitor.removeSlow(s.slow)
	}
	c.Sess.Select(s.db)
	w.txn.SelectDB(s.db)
	s.on, s.slow, s.withheld = false, nil, 0
	w.ended = 0
	if cap(s.out.Bytes()) > keptReply {
		s.out.Swap(nil)
	}
	s.out.Truncate(0)
	return s.strayed
}

// keptReply is how much room for the replies of a script's calls stays with the worker.
const keptReply = 64 << 10

// CallScript implements command.Scripts.
func (w *worker) CallScript(c *command.Ctx, argv [][]byte, proto int) []byte {
	s := &w.script
	s.out.Truncate(0)
	s.out.Proto = proto
	if s.anew { // this run counts for nothing any more
		s.out.Error(resp.ErrScriptCrossSlot)
		return s.out.Bytes()
	}
	cmd, refusal := w.finder.Find(argv)
	defer w.txn.Forget() // the next call's arguments reuse the memory of these
	if err := w.admitScript(c, cmd, refusal != "", argv); err != "" {
		w.d.observer.Rejected(w.index, cmd, err)
		s.out.Error(err)
		return s.out.Bytes()
	}
	out := c.Out
	c.Out, c.InScript = &s.out, true
	c.Effects.Withhold = s.withheld
	w.ended = 0 // the time since the last call is the script's own
	s.out.Max = s.rules.MemoryLimit
	w.Call(c, cmd, argv)
	c.Effects.Withhold = 0
	c.Out, c.InScript = out, false
	w.txn.SelectDB(c.Sess.DB())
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

// admitScript is the whole list of reasons to refuse a call of a script, in Redis' order.
func (w *worker) admitScript(c *command.Ctx, cmd *command.Command, malformed bool, argv [][]byte) resp.Error {
	d, s := w.d, &w.script
	switch {
	case cmd == nil:
		return resp.ErrScriptUnknown
	case malformed:
		return resp.ErrScriptArity
	case cmd.Flags&command.NoScript != 0 && !d.scriptMonitor.allowAll.Load():
		return resp.ErrScriptDenied
	}
	gates := w.scriptGates()
	flags := cmd.FlagsOf(argv)
	if gates&GateStale != 0 && flags&command.Stale == 0 {
		return resp.ErrScriptStale
	}
	if gates&GateMixedReleases != 0 && flags&command.NewFormat != 0 {
		return resp.ErrMixedReleases
	}
	if u := c.Sess.User(); u != nil && !u.MayAll() && w.client.policy.checked {
		if err := w.permitScript(u, cmd, argv); err != "" {
			return err
		}
	}
	if s.readOnly && flags&(command.Write|command.MayReplicate) != 0 {
		return resp.ErrScriptWrite
	}
	if flags&command.Write != 0 && !s.dirty {
		switch {
		case gates&GateReadOnly != 0:
			return resp.ErrReadOnly
		case gates&GateDisk != 0:
			return *d.misconf.Load()
		case gates&GateReplicas != 0:
			return resp.ErrNoReplicas
		}
	}
	if s.oom && !s.dirty && flags&command.DenyOOM != 0 {
		return resp.ErrOOM
	}
	if flags&(command.Write|command.MayReplicate) != 0 && w.effectsOverLimit(len(c.Effects.Buf)) {
		return resp.ErrScriptWritesTooLong
	}
	if w.unit != nil {
		if err := w.confineUnitScript(cmd, argv); err != "" {
			return err
		}
	} else if !s.apart {
		if err := w.reachScript(c, cmd, argv, flags); err != "" {
			return err
		}
		if w.scriptMeetsHold(cmd, argv, flags) {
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
func (w *worker) effectsOverLimit(effects int) bool {
	s := &w.script
	over := func() bool { return int64(max(effects, w.txn.NoteBytes())-s.rules.MemoryLimit) > 2*s.dataPeak }
	if s.rules.MemoryLimit == 0 || !over() {
		return false
	}
	s.dataPeak = max(s.dataPeak, w.d.store.UsedBytes(), w.txn.UsedBytes())
	return over()
}

// ScriptAllowed implements command.Scripts.
func (w *worker) ScriptAllowed(c *command.Ctx, argv [][]byte) (ok, known bool) {
	cmd, _ := w.d.table.Find(argv)
	if cmd == nil {
		return false, false
	}
	u := c.Sess.User()
	if u == nil || !w.client.policy.checked {
		return true, true
	}
	why, _ := cmd.PermissionIn(c.Selection(), u, argv, &w.refs)
	return why == acl.Allowed, true
}

// ScriptRepl implements command.Scripts.
func (w *worker) ScriptRepl(_ *command.Ctx, to command.Targets) {
	w.script.withheld = command.ToAll &^ to
}

// innerWorker is the worker that runs commands while a script of w does.
func (w *worker) innerWorker() *worker {
	if w.inner == nil {
		w.inner = newWorker(w.d, w.index)
		w.inner.within, w.inner.evictor.noSleep = true, true
	}
	return w.inner
}

// interludeEvery is how often a script over its time lets its loop serve others.
const interludeEvery = int64(time.Millisecond)

// ScriptInterrupt implements command.Scripts.
func (w *worker) ScriptInterrupt(c *command.Ctx) string {
	s := &w.script
	d := w.d
	if s.anew {
		return "the script is run again with all stripes"
	}
	if d.scriptMonitor.stopping.Load() {
		c.Effects.Clear()
		return "Script killed because the node is closing."
	}
	now := d.clock()
	d.scriptMonitor.lastSeen.Store(now)
	if w.unit != nil {
		return w.unit.interrupt(now-s.start, d.scriptMonitor.limitNs.Load())
	}
	if s.slow == nil {
		limit := d.scriptMonitor.limitNs.Load()
		if limit <= 0 || now-s.start < limit {
			return ""
		}
		s.slow = &slowScript{
			name: s.rules.Name, eval: s.rules.Eval, replayed: w.client.policy.replays, argv: cloneArgv(c.Argv), start: s.start,
			worker: w.index, ended: make(chan struct{}),
		}
		s.slow.wrote.Store(s.dirty)
		d.scriptMonitor.addSlow(s.slow)
	}
	if conn := w.client.conn; conn != nil && now-s.served >= interludeEvery {
		s.served = now
		client, argv := w.client, w.argv
		conn.Loop().Interlude()
		w.client, w.argv = client, argv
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
func (w *worker) KillScript(eval bool) resp.Error {
	s, err := w.d.scriptMonitor.killableScript(eval)
	if err != "" {
		return err
	}
	if first := !s.killed.Swap(true); first && s.worker != w.index {
		select {
		case <-s.ended:
		case <-time.After(killWait):
		}
	}
	return ""
}

// SlowScript implements command.Scripts.
func (w *worker) SlowScript() (command.RunningScript, bool) {
	d := w.d
	s := d.scriptMonitor.oldestSlow()
	if s == nil {
		return command.RunningScript{}, false
	}
	return command.RunningScript{Name: s.name, Eval: s.eval, Argv: s.argv, DurationMs: (d.clock() - s.start) / 1e6}, true
}
