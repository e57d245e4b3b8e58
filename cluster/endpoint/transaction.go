package endpoint

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// A transaction is queued on the entry node and forwarded whole at EXEC. A watch lives on the owner of its key, in the session of a
// link that is pinned to the client.

// watchBytes is the memory of a Watch without its key.
const watchBytes = 96

const errConditionsNeedData resp.Error = "ERR on the cluster endpoint, EXEC takes no conditions if the transaction concerns all shards"

// transaction handles MULTI, EXEC, DISCARD, WATCH and UNWATCH.
func (c *conn) transaction(cmd *command.Command, argv [][]byte) {
	hook, multi := cmd.Dist.Hook, c.sess.Any(session.Multi)
	switch {
	case hook == dist.Multi && !multi:
		ran := false
		c.replyInOrder(false, func() { ran = c.entry.TryRun(argv) })
		if !ran {
			c.runOnEntry(cmd, argv)
		}
	case hook == dist.Exec && multi && !c.sess.Any(session.DirtyExec):
		c.exec(cmd, argv)
	case hook == dist.Watch && !multi:
		c.takeOver(watch, cmd, argv)
	case !c.awaitQueue():
	case hook == dist.Watch:
		if silent, _ := c.entry.Accept(cmd); !silent {
			c.socket.Write(errorReply(resp.ErrWatchInMulti))
		}
	case hook == dist.Exec && multi:
		c.dropWatches()
		c.endMulti(cmd, errorReply(resp.ErrExecAbort))
	default:
		if hook == dist.Unwatch || hook == dist.Discard && multi {
			c.dropWatches()
		}
		c.entry.Run(argv)
	}
}

// endMulti answers an EXEC that does not run. REQUIRES: the queue is empty.
func (c *conn) endMulti(cmd *command.Command, reply []byte) {
	if silent, _ := c.entry.Accept(cmd); !silent {
		c.socket.Write(reply)
	}
	c.sess.EndMulti()
}

func (c *conn) exec(cmd *command.Command, argv [][]byte) {
	l, e := c.loop, c.loop.e
	u := &Unit{Multi: true, Watches: slices.Clone(c.watches), Commands: make([]Command, 0, len(c.sess.Queue()))}
	in := command.Selection{DB: c.sess.DB(), Databases: e.deps.Databases}
	if len(argv) > 1 {
		if _, ok := command.ExecConditions(argv); !ok {
			c.reject(cmd, argv, command.ErrConditionSyntax)
			return
		}
		u.Conditional = &Command{Cmd: cmd, Argv: cloneArgv(argv), DB: in.DB}
	}
	remote, read, selects := len(u.Watches) > 0 || u.Conditional != nil, true, false
	var refusal resp.Error
	for _, q := range c.sess.Queue() {
		queued := q.Cmd.(*command.Command)
		p := c.planOf(queued, q.Argv)
		sent, words := p.readOnly(queued, q.Argv)
		u.Commands = append(u.Commands, Command{Cmd: sent, Argv: words, DB: in.DB})
		in = in.After(queued, q.Argv)
		remote, read, selects = remote || p.place == onOwner || p.place == onShards, read && p.read, selects || in.DB != c.sess.DB()
		switch {
		case p.place == nowhere:
			refusal = p.refusal
		case p.place == onShards && !l.single:
			refusal = errNeedsOneShard(queued)
		case p.stateful:
			refusal = resp.Errorf("ERR on the cluster endpoint, '%s' cannot be in a transaction that uses keys, because it concerns the connection", queued.LowerName())
		}
	}
	u.findSlots(c.loop)
	var h Handler
	for _, choose := range e.intercepts {
		if h == nil {
			h = choose(u)
		}
	}
	// A handler may act without the dispatcher, and permissions may have changed since the commands were queued. In a transaction
	// across slots, Client.RunAlone passes single commands to their handlers.
	spans := len(u.Slots) > 1
	for _, q := range c.sess.Queue() {
		queued := q.Cmd.(*command.Command)
		if h == nil && (!spans || e.planOf(queued, q.Argv).handler == nil) {
			continue
		}
		if err := c.entry.Admit(queued, q.Argv); err != "" {
			c.reject(cmd, argv, err)
			return
		}
	}
	switch {
	case h != nil && u.Conditional != nil:
		c.reject(cmd, argv, errConditionsNeedData)
		return
	case h != nil:
	case !remote && u.mayPublish():
		c.publishOnEntry(cmd, argv)
		return
	case !remote:
		c.runOnEntry(cmd, argv)
		return
	case refusal != "":
		c.reject(cmd, argv, refusal)
		return
	case len(u.Watches) > 0:
		h = e.forwardWatched
	case selects || u.Conditional != nil || spans && !l.single && !u.fitsOneShard(l.view):
		h = e.forwardUnit
	default:
		c.forwardExec(cmd, argv, u, read)
		return
	}
	if !c.awaitQueue() || u.mayPublish() && !c.awaitMessages(bus.NodeID{}) {
		return
	}
	if slices.ContainsFunc(u.Watches, func(w Watch) bool { return w.Link.link.closed }) {
		reply := nullArray(c.sess.Proto())
		if u.createsIfAbsent() {
			reply = errorReply(errWatchedKeyMoved)
		}
		c.dropWatches()
		c.endMulti(cmd, reply)
		return
	}
	silent, caching := c.entry.Accept(cmd)
	c.audited = c.entry.Audit(cmd, argv)
	c.sess.EndMulti()
	c.start(h, u, silent, c.untracked(caching))
}

// forwardExec sends a transaction through the pipeline.
func (c *conn) forwardExec(cmd *command.Command, argv [][]byte, u *Unit, read bool) {
	readsCopies := c.nextReadsCopies()
	r := c.newRequest(cmd, u.firstSlot(), keySpread(min(len(u.Slots), int(severalSlots))))
	r.audited = c.entry.Audit(cmd, argv)
	if len(u.Slots) > 1 && c.loop.single {
		c.loop.e.Stats.MultiSlot.Inc()
	} else if len(u.Slots) > 1 {
		r.slots, r.flags = u.Slots, r.flags|forwarding.LinkSpan
		r.splits = !slices.ContainsFunc(u.Commands, func(q Command) bool {
			_, keys := c.loop.slotOf(q.Cmd, q.Argv)
			return keys == severalSlots && !q.Cmd.Dist.Has(dist.Relaxable)
		})
	}
	for _, queued := range u.Commands {
		r.raw = resp.AppendCommand(r.raw, queued.Argv...)
		r.scripts = c.loop.e.scripts.needed(r.scripts, queued.Cmd, queued.Argv)
	}
	r.raw = append(r.raw, execRequest...)
	r.flags |= forwarding.LinkMulti
	r.queued, r.read = len(u.Commands), read
	r.anyCopy = readsCopies && !slices.ContainsFunc(u.Commands, func(q Command) bool { return !c.planOf(q.Cmd, q.Argv).anyCopy })
	if u.mayPublish() {
		r.publishing = publishesAlways
	}
	c.sess.EndMulti()
	c.enqueue(r)
}

// finishExec ends the watches of a transaction that a handler has run, and applies its SELECT commands.
func (c *conn) finishExec(u *Unit, reply []byte) {
	c.dropWatches()
	if n := len(u.Commands); n > 0 && len(reply) > 1 && reply[0] == byte(resp.KindArray) && reply[1] != '-' {
		last := u.Commands[n-1]
		c.sess.Select(command.Selection{DB: last.DB, Databases: c.loop.e.deps.Databases}.After(last.Cmd, last.Argv).DB)
	}
}

// forwardUnit is the Handler of the units that one shard can run, but that do not fit the pipeline.
func (e *Endpoint) forwardUnit(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error {
	spans := len(u.Slots) > 1
	if spans && !e.hasOneShard() && u.fitsOneShard(c.View()) {
		spans, c.context.Flags = false, c.context.Flags|forwarding.LinkSpan
	}
	var reply Reply
	var err error
	switch {
	case spans && !e.hasOneShard():
		err = resp.ErrCrossSlot
	case len(u.Watches) > 0:
		reply, err = execWatched(ctx, c, u)
	default:
		reply, err = c.ToSlot(ctx, u.firstSlot(), u.Call())
	}
	if errors.Is(err, resp.ErrCrossSlot) && e.crossSlot != nil {
		return e.crossSlot(ctx, c, u, out)
	}
	if spans && err == nil {
		e.Stats.MultiSlot.Inc()
	}
	out.Raw(reply)
	return err
}

// hasOneShard reports whether a unit that spans slots is worth sending to their owner.
func (e *Endpoint) hasOneShard() bool {
	v := e.deps.View()
	if v.Owner == nil || v.Assigned < slot.Count {
		return v.Size <= 1 // the cluster is still forming
	}
	return v.Size == 1
}

// execWatched runs a transaction on the link that holds its watches. If the keys have moved since, the error is ErrWatchLost.
func execWatched(ctx context.Context, c *Client, u *Unit) (Reply, error) {
	first := u.Watches[0]
	a := c.prepare(u.Call())
	a.link = first.Link.link
	for _, w := range u.Watches {
		if w.Link.link != a.link {
			return nil, ErrWatchLost
		}
	}
	if first.asking {
		a.context.Flags |= forwarding.LinkAsking
	}
	res, err := c.try(ctx, a)
	switch {
	case err != nil || res.reply != nil:
		return res.reply, err
	case res.lost && !a.idempotent:
		return nil, ErrOutcomeUnknown
	case res.reason == resp.ErrCrossSlot:
		return nil, res.reason // the owner has kept the watches
	case c.Abandoned(ctx):
		return nil, errDropped
	case c.loop.e.mayRetry(res.reason):
		return nil, ErrWatchLost
	}
	return nil, resp.ErrExecAbortBecause(res.reason)
}

// watch is the Handler of WATCH. It needs no atomicity, so it is split by slot.
func watch(ctx context.Context, c *Client, u *Unit, out *resp.Writer) error {
	argv := u.Commands[0].Argv
	bySlot, groups := map[slot.Slot][][]byte{}, c.loop.e.deps.Groups()
	for _, key := range argv[1:] {
		bySlot[groups.Of(key)] = append(bySlot[groups.Of(key)], key)
	}
	for _, s := range slices.Sorted(maps.Keys(bySlot)) {
		a := c.prepare(Call{Argv: append([][]byte{argv[0]}, bySlot[s]...)})
		a.pinned = true
		res, err := c.route(ctx, s, a)
		if err == nil {
			err = res.reply.Err()
		}
		if err != nil {
			return err
		}
		absent := string(res.reply) == "+"+command.WatchedAbsent+"\r\n"
		c.loop.events.Post(func() {
			for _, key := range bySlot[s] {
				link := &Link{client: c, node: res.link.peer.node.ID, link: res.link}
				c.conn.addWatch(Watch{DB: c.DB(), Key: key, Slot: s, Link: link, asking: res.asking, absent: absent})
			}
		})
	}
	out.OK()
	return nil
}

func (c *conn) addWatch(w Watch) {
	w.Link.link.watched = true
	if c.closed {
		w.Link.link.close()
		return
	}
	recent := c.watches[max(len(c.watches)-16, 0):] // the owner keeps one watch per key; this only bounds a WATCH in a loop
	if !slices.ContainsFunc(recent, func(o Watch) bool { return o.DB == w.DB && o.Link.link == w.Link.link && bytes.Equal(o.Key, w.Key) }) {
		c.watches = append(c.watches, w)
		c.account(watchBytes + int64(len(w.Key)))
	}
}

func (c *conn) dropWatches() {
	for _, w := range c.watches {
		c.account(-watchBytes - int64(len(w.Key)))
		if k := w.Link.link; k.watched && !k.closed {
			k.watched, k.batch = false, nil
			k.writeContext(&forwarding.LinkContext{Flags: forwarding.LinkUnwatch | forwarding.LinkAsNode})
		}
	}
	c.watches = nil
	c.releasePins()
}
