package endpoint

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Handler takes over a unit of an endpoint client. It runs on its own goroutine, after the client's earlier requests have been
// answered and before its later ones start. The entry node has checked the client's permissions.
//
// If it returns nil, out is the reply. A resp.Error, or the reason of a *NotRunError, becomes the reply. Any other error closes the
// connection. ctx ends when the client disconnects or the node stops.
type Handler func(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error

// Unit is a command, or the queued commands of an EXEC. The handler owns its memory.
type Unit struct {
	Commands []Command
	Multi    bool        // it is an EXEC
	Slots    []slot.Slot // of its keys and watches, sorted and distinct
	Watches  []Watch     // of an EXEC; they end when the handler returns
	// Conditional is the EXEC itself if it has conditions, and otherwise nil.
	Conditional *Command
}

// Command is one command of a Unit.
type Command struct {
	Cmd  *command.Command
	Argv [][]byte
	DB   int // the database that it runs in
}

// Watch is a watched key. The watch itself is in the session of Link on the key's owner.
type Watch struct {
	DB   int
	Key  []byte
	Slot slot.Slot
	Link *Link

	asking bool // the owner redirected the WATCH with ASK
	absent bool // the owner reported that none of the keys of that WATCH existed
}

// Strategy is the part of a table entry that selects a Handler.
type Strategy struct {
	Place dist.Place
	Merge dist.Merge
}

// StrategyOf returns the strategy of a command.
func StrategyOf(cmd *command.Command) Strategy { return Strategy{cmd.Dist.Place, cmd.Dist.Merge} }

// Handle makes h take over the commands with a strategy, outside transactions.
func (e *Endpoint) Handle(s Strategy, h Handler) { e.handlers[s] = h }

// HandleCrossSlot makes h take over the units that span slots while no single shard can run them. Without it they get CROSSSLOT.
func (e *Endpoint) HandleCrossSlot(h Handler) { e.crossSlot = h }

// Intercept lets choose pick a handler for each EXEC, or return nil. It runs on the event loop, and may be called again for the
// same EXEC.
func (e *Endpoint) Intercept(choose func(*Unit) Handler) { e.intercepts = append(e.intercepts, choose) }

// Call returns the unit as one request.
func (u *Unit) Call() Call {
	if !u.Multi {
		return Call{Argv: u.Commands[0].Argv}
	}
	call := Call{Multi: make([][][]byte, len(u.Commands))}
	for i, c := range u.Commands {
		call.Multi[i] = c.Argv
	}
	if u.Conditional != nil {
		call.Argv = u.Conditional.Argv
	}
	return call
}

// blocks reports whether the unit is a command that can block for data.
func (u *Unit) blocks() bool {
	return !u.Multi && u.Commands[0].Cmd.Flags&command.Blocking != 0 && mayBlock(u.Commands[0].Cmd, u.Commands[0].Argv)
}

// firstSlot is the slot that routes the unit. Units without keys go to the owner of slot 0.
func (u *Unit) firstSlot() slot.Slot {
	if len(u.Slots) == 0 {
		return 0
	}
	return u.Slots[0]
}

// findSlots sets u.Slots.
func (u *Unit) findSlots(l *loop) {
	groups := l.e.deps.Groups()
	for _, c := range u.Commands {
		if c.Cmd.Flags&(command.Unlocked|command.WhileSubscribed) != 0 {
			continue
		}
		l.refs, _ = c.Cmd.KeysOf(c.Argv, l.refs[:0], true)
		u.Slots = slices.Grow(u.Slots, len(l.refs))
		for _, r := range dispatch.RoutingKeys(groups, c.Cmd, c.Argv, l.refs) {
			u.Slots = append(u.Slots, dispatch.SlotOf(groups, c.Argv, r))
		}
	}
	if c := u.Conditional; c != nil {
		l.refs, _ = c.Cmd.KeysOf(c.Argv, l.refs[:0], false)
		for _, r := range l.refs {
			u.Slots = append(u.Slots, groups.Of(c.Argv[r.Index]))
		}
	}
	for _, w := range u.Watches {
		u.Slots = append(u.Slots, w.Slot)
	}
	slices.Sort(u.Slots)
	u.Slots = slices.Compact(u.Slots)
}

func (u *Unit) bytes() (n int64) {
	for _, c := range u.Commands {
		for _, word := range c.Argv {
			n += int64(len(word)) + wordBytes
		}
	}
	return n
}

// wordBytes is the size of a slice header.
const wordBytes = 24

// task is a running Handler. Owned by the client's loop.
type task struct {
	cancel  context.CancelFunc
	client  *Client
	unit    *Unit
	request *request // in the queue, if the unit came from there
	silent  bool
	bytes   int64
	parked  []*link // on which the client is known to be blocked
	blocked bool    // dispatch.Entry.SetBlocked is in effect
	blocks  bool    // the unit is a command that can block for data

	hasValues     bool       // a tracked read has been answered, and the handler is about to pass the reply on
	invalidations [][][]byte // that arrived since then; see conn.invalidate
}

// start runs h. REQUIRES: the client's earlier requests are answered.
func (c *conn) start(h Handler, u *Unit, silent, untracked bool) {
	e := c.loop.e
	ctx, cancel := context.WithCancel(e.ctx)
	t := &task{cancel: cancel, client: c.client(untracked), unit: u, silent: silent, bytes: u.bytes()}
	t.client.task, c.task = t, t
	t.blocks = u.blocks()
	switch {
	case t.blocks && u.Commands[0].Cmd.Flags&command.Write != 0:
		c.beginWait(liveness.Pop)
	case t.blocks:
		c.beginWait(liveness.Blocking)
	default:
		c.beginWait(liveness.Handled)
	}
	for _, w := range u.Watches {
		w.Link.client = t.client
	}
	c.account(t.bytes)
	c.keepReplyOf(u)
	// A command that may block for ever must notice a disconnect, however much input follows it.
	c.pause(!t.blocks)
	c.setOwed(true) // until it blocks
	e.running.Go(func() {
		out := resp.NewWriter(nil, t.client.proto)
		err := h(ctx, t.client, u, out)
		cancel()
		c.loop.events.Post(func() {
			if !c.closed && !c.restarts(t, out.Bytes(), func() { c.start(h, u, silent, untracked) }) {
				c.finish(t, out.Bytes(), err)
			}
		})
	})
}

// finish writes the result of a handler and resumes the client.
func (c *conn) finish(t *task, reply []byte, err error) {
	c.setBlocked(t, false)
	c.task = nil
	c.account(-t.bytes)
	if refusal, refused := errors.AsType[resp.Error](err); refused && c.wait.Dropped() {
		c.drop()
		return
	} else if refusal != "" {
		reply = errorReply(refusal)
	} else if errors.Is(err, errStopping) {
		c.hangUp()
		return
	} else if err != nil {
		c.closeInDoubt()
		return
	}
	if c.audited != nil {
		c.audited(reply)
		c.audited = nil
	}
	if t.unit.Multi {
		c.finishExec(t.unit, reply)
	}
	if t.request != nil {
		if n := t.request.counted; n > 0 && Reply(reply).Err() == nil {
			reply = appendInteger(nil, n+integer(reply))
		}
		c.answer(t.request, result{reply: reply, owned: true})
	} else if c.loop.drain.begun && bytes.Equal(reply, errorReply(resp.ErrUnblocked)) {
		c.hangUp()
		return
	} else if !t.silent {
		write(c.socket, reply)
	}
	c.keepReplyOf(t.unit)
	if c.wait.Dropped() && c.socket.Numbers().Qbuf > 0 { // the handler has done without a shard
		c.drop()
		return
	}
	if t.client.closing {
		c.hangUp()
		return
	}
	for _, keys := range t.invalidations {
		c.entry.Invalidate(keys)
	}
	if keys := t.client.untracked; len(keys) > 0 && !c.sess.Any(session.TrackBroadcast) {
		c.entry.Invalidate(keys)
	}
	c.releasePins()
	c.advance()
}

func (c *conn) setBlocked(t *task, on bool) {
	if c.task != t {
		return
	}
	if on {
		c.wait.Blocked()
	}
	if on && c.loop.drain.begun {
		c.Unblock(true)
	} else if on {
		c.setOwed(false)
	}
	if on || t.blocked {
		t.blocked = on
		c.entry.SetBlocked(on, slices.ContainsFunc(t.parked, func(k *link) bool { return k.peer.node.Myself }))
	}
}

// parkedOn records that a request of the task is blocked on a link.
func (c *conn) parkedOn(t *task, k *link) {
	if !slices.Contains(t.parked, k) {
		t.parked = append(t.parked, k)
	}
	if withError := t.client.unblocked.Load(); withError != nil { // CLIENT UNBLOCK came while the request was in transit
		k.unblock(*withError)
	}
	c.setBlocked(t, true)
}

func errorReply(err resp.Error) []byte { return []byte("-" + err + "\r\n") }
