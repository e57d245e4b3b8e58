package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// Executor runs one shard's part of cross-shard units. Admit applies the gates and permissions; after that nothing refuses the
// commands. They propagate, notify and wake blocked clients like a client's. It is not safe for concurrent use.
type Executor struct {
	w      *worker
	client *client
	out    resp.Writer
	spare  []byte // unused memory for short replies

	slots    []slot.Slot // of the last Begin
	admitted *acl.User   // as the last Admit found it
	script   scripts.Transaction
	scripts  bool // the stripes were locked by BeginScripts
}

// maxPackedReply is the length up to which replies share an allocation.
const maxPackedReply = 32

// NewExecutor returns an Executor.
func (d *Dispatcher) NewExecutor() *Executor {
	x := new(Executor)
	x.client = d.newInternalClient(executorPolicy, &x.out)
	x.w = x.client.w
	x.client.sess.Init(0, d.acl.Default(), session.Internal)
	x.client.audit = d.newClientAudit(nil)
	x.client.auditScriptsAs("")
	x.w.scripts.ServeTransactions(&x.script)
	return x
}

// Admit returns the error that user would get for a command before it runs, or "". With grows set, the command needs free memory
// even if it would not on one server. It may evict keys. REQUIRES: not between Begin and End.
func (x *Executor) Admit(nowMs int64, user string, db int, argv [][]byte, grows bool) resp.Error {
	w, s := x.w, &x.client.sess
	account := w.d.acl.Get(user)
	x.admitted = nil
	if account != nil {
		x.admitted = account.User()
	}
	cmd, refusal := w.finder.Find(argv)
	switch {
	case refusal != "":
		return refusal
	case x.admitted == nil:
		return forwarding.ErrUnknownUser
	case db >= w.d.store.Databases():
		return resp.ErrDBIndexOutOfRange
	}
	flags := UnitFlags(cmd, argv)
	if grows {
		flags |= command.DenyOOM
	}
	if x.script.Full && flags&command.RunsScript != 0 {
		flags &^= command.DenyOOM
	}
	s.SetAccount(account)
	x.client.auditScriptsAs("")
	s.Select(db)
	w.nowMs, w.room = nowMs, housekeeping.Fits
	refusal = w.refusal(x.client, cmd, argv, flags, w.d.gates.Closed())
	if refusal == "" && w.room == housekeeping.Held && flags&command.DenyOOM != 0 {
		return resp.ErrTryAgain // the unit may hold the evictable keys itself, so it must release them instead of waiting
	}
	return refusal
}

// UnitFlags returns the flags of a command in a cross-shard unit. Those of a script do not depend on its code, which differs between
// nodes. A script that may write counts as a write that needs memory, because its calls cannot be refused later.
func UnitFlags(cmd *command.Command, argv [][]byte) command.Flags {
	switch {
	case cmd.Flags&command.RunsScript == 0:
		return cmd.FlagsOf(argv)
	case calls.Writes(cmd.Flags):
		return cmd.Flags | command.Write | command.DenyOOM
	}
	return cmd.Flags
}

// Begin locks the stripes of slots. The commands until End run at nowMs.
func (x *Executor) Begin(nowMs int64, slots []slot.Slot) {
	w := x.w
	w.nowMs, w.ended, w.room, x.script.Stops = nowMs, 0, housekeeping.Fits, 0
	x.slots = append(x.slots[:0], slots...)
	w.txn.Begin(w.d.store, nowMs, slots...)
	w.ctx.Effects.Clear()
	w.ctx.Effects.Off, w.ctx.Effects.Apart = !w.d.sink.Active(), false
}

// Writable reports whether the node is a primary that does not hold writes back. With despiteClients, CLIENT PAUSE does not count.
// REQUIRES: Begin.
func (x *Executor) Writable(despiteClients bool) bool {
	d := x.w.d
	gates := d.gates.Closed()
	if gates&GateLoading != 0 || d.gates.View() != store.ViewPrimary || x.Interrupted() {
		return false
	}
	if gates&GatePause == 0 {
		return true
	}
	return despiteClients && d.barrier.Holders() == 0
}

// Txn returns the open transaction, for lookups that change nothing. REQUIRES: Begin.
func (x *Executor) Txn() *store.Txn { return &x.w.txn }

// Call runs a command and returns its reply. A blocking command does not wait. With write unset, it deletes no expired key while
// clients are paused. It returns nil if the command only reads and its reply exceeds limit bytes. The reply of a write is never
// dropped, because it may contain data that the write has removed. code, if not nil, is the script of EVALSHA or the library of
// FCALL. REQUIRES: Begin, or for a script BeginScripts and SetCaller.
func (x *Executor) Call(db, proto int, argv [][]byte, code []byte, write bool, limit int) []byte {
	w, c := x.w, x.client
	x.script.Code, x.script.Stopped, w.ended = code, false, 0
	x.out.Proto, x.out.Max = proto, 0
	if cmd, refusal := x.find(db, argv, write); refusal != "" {
		x.out.Error(refusal)
	} else {
		c.sess.Select(db)
		c.sess.SetProto(proto)
		w.txn.SelectDB(db)
		w.txn.SetView(store.ViewPrimary)
		if !write {
			w.txn.SetView(c.view(w.d, w.d.gates.Closed()))
		}
		w.ctx.Sess, w.ctx.Out, w.ctx.Conn, w.ctx.Nested, w.argv = &c.sess, &x.out, nil, 1, argv
		if !calls.Writes(UnitFlags(cmd, argv)) {
			x.out.Max = limit
		}
		w.call(cmd, argv)
	}
	if x.script.Stopped {
		x.script.Stops++
	}
	var reply []byte
	if !x.out.Full() {
		if n := x.out.Len(); n > maxPackedReply {
			reply = bytes.Clone(x.out.Bytes())
		} else {
			if len(x.spare) <= n {
				x.spare = make([]byte, 16*maxPackedReply)
			}
			reply, x.spare = append(x.spare[:0:n], x.out.Bytes()...), x.spare[n:]
		}
	}
	calls.DiscardReply(&x.out, 0)
	if x.out.Cap() > calls.KeptReply {
		x.out.Swap(nil)
	}
	return reply
}

// find refuses what a malformed request could use to reach stripes that are not locked. It leaves the slots of the keys in w.slots.
func (x *Executor) find(db int, argv [][]byte, write bool) (*command.Command, resp.Error) {
	w := x.w
	cmd, refusal := w.finder.Find(argv)
	if refusal != "" {
		return nil, refusal
	}
	if flags := UnitFlags(cmd, argv); !Executable(cmd) || flags&command.RunsScript != 0 && !x.scripts || !write && calls.Writes(flags) || db >= w.d.store.Databases() {
		return nil, resp.ErrCrossSlot
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], false)
	w.slots = w.slots[:0]
	for _, r := range w.refs {
		w.slots = append(w.slots, w.d.store.Slot(argv[r.Index]))
	}
	if !w.txn.Holds(w.slots...) {
		return nil, resp.ErrCrossSlot
	}
	return cmd, ""
}

// Executable reports whether an Executor can run a command: it must need no connection and use only the slots of its keys. The
// patterns of SORT do, because its session is not that of an endpoint client.
func Executable(cmd *command.Command) bool {
	if cmd.Dist.Has(dist.Portable) {
		return true
	}
	const special = command.WholeDB | command.HandsOver | command.Unlocked | command.InMulti | command.PubSub
	return cmd.HasKeys() && cmd.Flags&special == 0
}

// Journal adds a command to the unit's effects without running it. A read of any key in the unit's slots waits for its commit,
// because a successor that lacks the command may run the unit again. REQUIRES: Begin.
func (x *Executor) Journal(argv [][]byte) {
	x.w.txn.TrackSlots(x.slots)
	x.w.ctx.Effects.Append(x.w.txn.DB(), argv...)
}

// End journals the effects as one unit, serves the blocked clients, and unlocks. Ship must follow soon if there were effects.
func (x *Executor) End() {
	w := x.w
	if x.scripts && x.Interrupted() {
		w.ctx.Effects.Clear()
	}
	if !w.ctx.Effects.Empty() {
		w.publish(&w.ctx.Effects)
	}
	w.conclude()
	if x.scripts {
		x.scripts = false
		w.token.Release()
		w.token.EndRound()
	}
	w.ctx.Unlocked()
	w.tally()
	w.argv, w.ctx.Argv, x.script.Code = nil, nil, nil
	w.ctx.Effects.Shrink()
}

// Ship sends the journal to the replicas. Any goroutine may call it.
func (x *Executor) Ship() { x.w.d.shipper.Ship() }

// AdmitLogin returns the error of forwarding.RemoteUser for the client of a unit.
func (x *Executor) AdmitLogin(user string, entry forwarding.Login) resp.Error {
	_, err := forwarding.RemoteUser(x.w.d.acl, user, entry)
	return err
}

// RoutesVersion returns a number that grows whenever a slot may have another owner.
func (x *Executor) RoutesVersion() uint64 {
	if router := x.w.d.router; router != nil {
		return router.Version()
	}
	return 0
}
