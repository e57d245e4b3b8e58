package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// Executor runs one shard's part of cross-shard units. Admit applies the gates and permissions; after that nothing refuses the
// commands. They propagate, notify and wake blocked clients like a client's. It is not safe for concurrent use.
type Executor struct {
	w      *worker
	client client
	out    resp.Writer
}

// NewExecutor returns an Executor.
func (d *Dispatcher) NewExecutor() *Executor {
	x := &Executor{w: newWorker(d, len(d.workers))}
	x.client.w, x.client.out, x.client.local = x.w, &x.out, true
	x.client.sess.Init(0, d.acl.Default(), session.Internal)
	x.w.client = &x.client
	return x
}

// Admit returns the error that user would get for a command before it runs, or "". It may evict keys.
// REQUIRES: not between Begin and End.
func (x *Executor) Admit(nowMs int64, user string, db int, argv [][]byte) resp.Error {
	w, s := x.w, &x.client.sess
	account := w.d.acl.Get(user)
	cmd, refusal := w.finder.Find(argv)
	switch {
	case refusal != "":
		return refusal
	case account == nil || account.User() == nil:
		return "NOPERM The user does not exist on the node that owns the key"
	case db >= w.d.store.Databases():
		return resp.ErrDBIndexOutOfRange
	}
	s.SetAccount(account)
	s.Select(db)
	w.nowMs = nowMs
	return w.admit(&x.client, cmd, argv, cmd.FlagsOf(argv), Gate(w.d.gates.Load()))
}

// Begin locks the stripes of slots. The commands until End run at nowMs.
func (x *Executor) Begin(nowMs int64, slots []slot.Slot) {
	w := x.w
	w.nowMs, w.ended, w.room = nowMs, 0, true
	w.txn.Begin(w.d.store, nowMs, slots...)
	w.ctx.Effects.Clear()
	w.ctx.Effects.Off, w.ctx.Effects.Apart = !w.d.sink.Active(), false
}

// Writable reports whether the node is a primary that does not hold writes back. With despiteClients, CLIENT PAUSE does not count.
// REQUIRES: Begin.
func (x *Executor) Writable(despiteClients bool) bool {
	d := x.w.d
	gates := Gate(d.gates.Load())
	if gates&GateLoading != 0 || d.view() != store.ViewPrimary {
		return false
	}
	if gates&GatePause == 0 {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return despiteClients && d.mu.pause.node == 0
}

// Txn returns the open transaction, for lookups that change nothing. REQUIRES: Begin.
func (x *Executor) Txn() *store.Txn { return &x.w.txn }

// Call runs a command and returns its reply. A blocking command does not wait. With write unset, it deletes no expired key while
// clients are paused. It returns nil if the command only reads and its reply exceeds limit bytes. The reply of a write is never
// dropped, because it may contain data that the write has removed. REQUIRES: Begin.
func (x *Executor) Call(db, proto int, argv [][]byte, write bool, limit int) []byte {
	w, c := x.w, &x.client
	x.out.Proto, x.out.Max = proto, 0
	if cmd, refusal := x.find(db, argv, write); refusal != "" {
		x.out.Error(refusal)
	} else {
		c.sess.Select(db)
		c.sess.SetProto(proto)
		w.txn.SelectDB(db)
		if w.txn.SetView(store.ViewPrimary); !write {
			w.txn.SetView(c.view(w.d, Gate(w.d.gates.Load())))
		}
		w.ctx.Sess, w.ctx.Out, w.ctx.Conn, w.ctx.Nested, w.argv = &c.sess, &x.out, nil, 1, argv
		if !writes(cmd.FlagsOf(argv)) {
			x.out.Max = limit
		}
		w.call(cmd, argv)
	}
	var reply []byte
	if !x.out.Full() {
		reply = bytes.Clone(x.out.Bytes())
	}
	if discardReply(&x.out, 0); x.out.Cap() > keptReply {
		x.out.Swap(nil)
	}
	return reply
}

// find refuses what a malformed request could use to reach stripes that are not locked.
func (x *Executor) find(db int, argv [][]byte, write bool) (*command.Command, resp.Error) {
	w := x.w
	cmd, refusal := w.finder.Find(argv)
	if refusal != "" {
		return nil, refusal
	}
	if flags := cmd.FlagsOf(argv); !Executable(cmd, argv) || !write && writes(flags) || db >= w.d.store.Databases() {
		return nil, resp.ErrCrossSlot
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], false)
	for _, r := range w.refs {
		if !w.txn.Holds(slot.Of(argv[r.Index])) {
			return nil, resp.ErrCrossSlot
		}
	}
	return cmd, ""
}

// Executable reports whether an Executor can run a command: it must need no connection and use only the keys that it names.
func Executable(cmd *command.Command, argv [][]byte) bool {
	switch cmd.FullName() {
	case "PING", "ECHO", "TIME", "SELECT", "UNWATCH", "PUBLISH", "SPUBLISH":
		return true
	}
	const special = command.WholeDB | command.RunsScript | command.HandsOver | command.Unlocked | command.InMulti | command.PubSub | command.Admin
	return cmd.HasKeys() && cmd.FlagsOf(argv)&special == 0
}

// Journal adds a command to the unit's effects without running it. REQUIRES: Begin.
func (x *Executor) Journal(argv [][]byte) { x.w.ctx.Effects.Append(x.w.txn.DB(), argv...) }

// End journals the effects as one unit, serves the blocked clients, and unlocks.
func (x *Executor) End() {
	w := x.w
	journaled := !w.ctx.Effects.Empty()
	if journaled {
		w.publish(&w.ctx.Effects)
	}
	w.conclude()
	w.ctx.Unlocked()
	w.tally()
	w.argv, w.ctx.Argv = nil, nil
	w.ctx.Effects.Shrink()
	if journaled {
		w.d.shipper.Ship()
	}
}
