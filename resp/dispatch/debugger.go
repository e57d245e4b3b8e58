package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/journal"
)

// Debugger runs the calls of a script that somebody steps through. Redis stands still meanwhile, or forks; here each call is
// a unit of its own, so that nobody waits for the person at the keyboard: others may change keys between two calls. It is
// owned by one goroutine.
type Debugger struct {
	w          *worker
	c          *client
	out        resp.Writer
	noWrites   bool
	replyLimit int // of the running script
	clock      func() (nowMs, mono int64)
	quit       <-chan struct{}
}

// NewDebugger returns a Debugger for the user, database and protocol of caller. noWrites: what the script writes is refused.
// clock tells Unix time and CLOCK_BOOTTIME; quit is closed when the node ends.
func (d *Dispatcher) NewDebugger(caller *session.Session, noWrites bool, clock func() (nowMs, mono int64), quit <-chan struct{}) *Debugger {
	g := &Debugger{noWrites: noWrites, clock: clock, quit: quit}
	g.c = d.newInternalClient(debuggerPolicy, &g.out)
	g.w = g.c.w
	g.c.sess.Init(0, caller.Account(), session.Internal)
	g.c.sess.Select(caller.DB())
	if c := d.find(caller.ID); c != nil && c.audit != nil {
		g.c.audit = d.newClientAudit(c.conn)
		g.c.classify(caller.Account())
		g.c.audit.loggedIn = caller.Account()
	}
	g.w.ctx.Sess = &g.c.sess
	return g
}

// Begin refuses a run, or makes ready for it, as BeginScript does.
func (g *Debugger) Begin(r command.ScriptRules) resp.Error {
	g.replyLimit = r.MemoryLimit
	return g.w.scripts.BeginStepping(r)
}

// Call runs one command and returns its reply, valid until the next call.
func (g *Debugger) Call(argv [][]byte, proto int) []byte {
	w, c := g.w, g.c
	w.client = c
	g.out.Truncate(0)
	g.out.Proto = proto
	w.nowMs, w.mono = g.clock()
	w.ended = 0
	cmd, refusal := w.d.table.Find(argv)
	err := w.scripts.AdmitCall(&w.ctx, cmd, refusal != "", argv)
	if err == "" && g.noWrites && cmd.FlagsOf(argv)&(command.Write|command.MayReplicate) != 0 {
		err = resp.ErrDebugWrites
	}
	if err != "" {
		w.d.observer.Rejected(w.index, cmd, err)
		g.out.Error(err)
		return g.out.Bytes()
	}
	w.ctx.InScript, w.ctx.Standing = true, command.StandingClock{}
	g.out.Max = g.replyLimit
	for flags := cmd.FlagsOf(argv); g.out.Len() == 0 && !g.out.Full(); {
		w.d.AwaitUnpaused(g.quit)
		gates := w.d.gates.Closed()
		if gates&(GatePause|GateLoading|GateBusy) != 0 { // a pause that is none of the clients'
			g.out.Error(resp.ErrTryAgain)
		} else if result := w.run(c, cmd, argv, flags, gates); result == postponed || result == yielded {
			w.endRound()
			w.waits.sleep() // the barrier can only wake connections
		}
	}
	c.lockWait = lockWait{}
	w.endRound()
	return scripts.BoundedReply(&g.out)
}

// Allowed says whether the caller may run a command.
func (g *Debugger) Allowed(argv [][]byte) (ok, known bool) { return g.w.ScriptAllowed(&g.w.ctx, argv) }

// SetTargets says where what the script writes from now on goes.
func (g *Debugger) SetTargets(to journal.Targets) { g.w.ScriptRepl(&g.w.ctx, to) }
