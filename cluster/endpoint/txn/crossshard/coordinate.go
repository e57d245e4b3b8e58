package crossshard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs a client's request on the entry node: it plans the request, queues it, and drives a txn.Coordinator
// for each attempt. It repeats only attempts that certainly had no effect. If the outcome is unknown, it returns
// ErrInDoubt.

// ErrInDoubt means that a unit may have taken effect, or that it has and its reply was lost.
var ErrInDoubt = errors.New("the result of a cross-shard transaction is unknown")

// ErrWatchLost means that a transaction did not run, because a watched slot has moved or the connection with its watch is lost.
var ErrWatchLost = errors.New("a watch is no longer on the owner of its slot")

const (
	errUnavailable resp.Error = "CLUSTERDOWN A shard of this cross-shard command is unavailable"
)

// Watch is a watched slot and the connection whose session on the owner has the watch.
type Watch struct {
	Slot slot.Slot
	Node bus.NodeID
	Send func(ctx context.Context, argv [][]byte) Delivery
}

// Request is a client's command or transaction.
type Request struct {
	plan.Request
	Watches []Watch
	Client  Client

	// Owned by the goroutine that runs the request.
	MayHaveMovedValue bool          // set by Serve, unless the request has run in a batch; see Service.MayHaveMovedValue
	batchable         bool          // it is a batch, or could be in one
	arrival           uint64        // the place of its next ticket; see txn.Ticket.Arrival
	maxHoldWait       time.Duration // if not 0, the time after which an attempt is withdrawn
	plan              *plan.Plan    // that execute runs
}

// Client is the connection of a Request.
type Client interface {
	// NoteWrite makes a later WAIT cover a node.
	NoteWrite(bus.NodeID)
	// NotePublish makes the client's later messages follow those from a node.
	NotePublish(bus.NodeID)
	// Owe says whether a graceful stop must wait for the reply of a blocking command. It fails once the node is stopping.
	Owe(ctx context.Context, on bool) error
	// Abandoned reports whether the client has left while the request waited for an outage.
	Abandoned(context.Context) bool
	// NoteStalled says that the request waits for a long hold or for replicas, which a lost node can cause.
	NoteStalled()
	// AwaitRetry reports whether another attempt may start. It can block until an outage has ended.
	AwaitRetry(context.Context) bool
	// SetBlocked says whether a blocking command waits for data.
	SetBlocked(bool)
	// Unblocked is closed by CLIENT UNBLOCK. withError then reports its option.
	Unblocked() (done <-chan struct{}, withError func() bool)
}

// Serve runs r and returns its reply. The error is a resp.Error or ErrWatchLost if r had no effect. ctx ends when the client leaves.
func (s *Service) Serve(ctx context.Context, r *Request) ([]byte, error) {
	if !s.running.enter() {
		return nil, errUnavailable
	}
	defer s.running.wg.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	for _, w := range r.Watches {
		r.Watched = append(r.Watched, w.Slot)
	}
	r.Groups, r.Level = s.store.Groups(), s.node.View().FeatureLevel
	p, refusal := s.planner.Plan(&r.Request)
	if refusal != "" {
		return nil, refusal
	}
	began := time.Now()
	reply, err := s.execute(ctx, r, p)
	if err == nil && p.Wait != nil && plan.IsNull(reply) {
		reply, err = s.block(ctx, r, p.Wait, began)
	}
	if errors.Is(err, ErrInDoubt) {
		s.inDoubt.Inc()
	}
	return reply, err
}

func nullArray(proto int) []byte {
	w := resp.NewWriter(nil, proto)
	w.NullArray()
	return w.Bytes()
}

// execute runs a plan once, without blocking for data.
func (s *Service) execute(ctx context.Context, r *Request, p *plan.Plan) ([]byte, error) {
	if p.Wait != nil {
		if err := r.Client.Owe(ctx, true); err != nil {
			return nil, err
		}
	}
	res := txn.Result{Status: txn.OK}
	if p.Splittable && s.node.Settings().Split {
		res = s.runSplit(ctx, r, &p.Unit)
	} else if len(p.Unit.Ops)+len(p.Unit.Watched) > 0 {
		r.plan = p
		res = s.runBatched(ctx, r, p)
		if groups := s.store.Groups(); res.Status == txn.Retry && !r.SameSlots(groups) {
			r.Groups = groups
			if refusal := s.replan(r); refusal != "" {
				return nil, refusal
			}
			return s.execute(ctx, r, p)
		}
	}
	switch res.Status {
	case txn.OK:
		if reply := p.Reply(res.Replies); reply != nil {
			s.completed.Inc()
			return reply, nil
		}
		return nil, ErrInDoubt
	case txn.Lost:
		return nil, ErrInDoubt
	case txn.Changed:
		if res.Err == ErrWatchLost.Error() {
			return nil, ErrWatchLost
		}
		return nullArray(r.Proto), nil
	case txn.Failed:
		if resp.Error(res.Err) == resp.ErrOOM && !r.Full && !r.Multi && r.Commands[0].Cmd.Flags&command.RunsScript != 0 {
			r.Full, p.Unit.Full = true, true
			return s.execute(ctx, r, p)
		}
		if r.Multi {
			return nil, resp.ErrExecAbortBecause(resp.Error(res.Err))
		}
		return nil, resp.Error(res.Err)
	}
	return nil, cmp.Or[error](ctx.Err(), cmp.Or(resp.Error(res.Err), errUnavailable))
}

// replan overwrites r.plan with a new plan.
func (s *Service) replan(r *Request) resp.Error {
	r.LackedCopies = false
	p, refusal := s.planner.Plan(&r.Request)
	if refusal == "" {
		*r.plan = *p
	}
	return refusal
}

// needsLostShard reports whether u uses a slot for which requests no longer wait.
func (s *Service) needsLostShard(u *txn.Unit) bool {
	return slices.ContainsFunc(u.Ops, func(op txn.Op) bool { return s.node.ShardLost(op.Slot) }) || slices.ContainsFunc(u.Watched, s.node.ShardLost)
}

// run repeats attempts until one has a result. It waits for busy slots as an ordinary command does, and for an unavailable shard
// until a failover should have ended.
func (s *Service) run(ctx context.Context, r *Request, u *txn.Unit) txn.Result {
	timeouts, timeout := s.timeouts().ForSize(u), s.node.Settings().RetryFor
	giveUp := s.now() + timeout
	// During an outage the queue may not advance. A request that has waited for RetryFor then makes an attempt without
	// being admitted, because its own shards may be available.
	overdue := func() bool { return giveUp < s.now() && s.now() < time.Duration(s.outageUntil.Load()) }
	whileQueued := func() bool {
		if s.now() < time.Duration(s.stalledUntil.Load()) {
			r.Client.NoteStalled()
		}
		return overdue()
	}
	var ticket *txn.Ticket
	defer func() { s.admission.leave(ticket) }()
	for first, delay := true, time.Millisecond; ; first, delay = false, min(2*delay, timeouts.Retry()) {
		order := txn.InTurn
		if v := s.node.View(); ticket == nil {
			ticket = newTicket(v, u)
			if r.batchable {
				ticket.Arrival, r.arrival = r.arrival, 0
			}
			if s.admission.enter(ctx, ticket, timeouts.Hold, whileQueued) && first {
				order = txn.AtOnce
			}
			if first && !overdue() {
				giveUp = s.now() + timeout
			}
		}
		if ctx.Err() != nil || r.Client.Abandoned(ctx) || !r.SameSlots(s.store.Groups()) {
			return txn.Result{Status: txn.Retry}
		}
		timeouts.Read = min(timeouts.Finish, giveUp-s.now())
		res := s.attempt(ctx, r, u, order, timeouts)
		timeouts = timeouts.Next(res)
		if res.Status == txn.OK && r.LackedCopies {
			// u becomes the new plan's unit, which has the same slots. The request keeps its place in the queue, so that the requests
			// behind it cannot change the data from which a script derives its keys.
			if refusal := s.replan(r); refusal != "" {
				return txn.Result{Status: txn.Failed, Err: string(refusal)}
			}
			giveUp = s.now() + timeout
			continue
		}
		switch res.Status {
		case txn.Busy: // it keeps its place
			if len(res.Blocked) > 0 {
				s.admission.blocked(ticket, res.Blocked[0])
			}
			giveUp = s.now() + timeout
		case txn.Retry: // the units behind it may not need the unavailable shard
			if s.needsLostShard(u) {
				return res
			}
			s.outageUntil.Store(int64(s.now() + timeouts.Finish))
			s.admission.leave(ticket)
			ticket = nil
			if resp.Error(res.Err) == resp.ErrNoReplicas {
				s.noteStalled(r)
				res.Err = "" // the client gets the error of any unavailable shard, which it may retry
			}
		default:
			return res
		}
		if s.now() > giveUp || order == txn.InTurn && !sleep.For(ctx, delay) {
			return res
		}
		if ticket == nil && !r.Client.AwaitRetry(ctx) { // with a ticket, it would delay the units behind it
			return res
		}
		s.retries.Inc()
		if len(res.Blocked) > 0 {
			s.awaitSlot(ctx, r, res.Blocked[0])
			giveUp = s.now() + timeout
		}
	}
}

// awaitSlot waits until a long hold has ended. Unlike another attempt, it neither holds nor queues for any other slot.
func (s *Service) awaitSlot(ctx context.Context, r *Request, at slot.Slot) {
	ping := txn.Op{Call: txn.Call{Argv: [][]byte{[]byte("PING")}}, Slot: at}
	probe := &txn.Unit{Ops: []txn.Op{ping}, Proto: r.Proto, MaxReadBytes: smallReply}
	expiry := s.now() + s.timeouts().Hold // of a hold whose transaction only waits for a slow shard
	for held := true; held && ctx.Err() == nil && !r.Client.Abandoned(ctx); {
		held = len(s.attempt(ctx, r, probe, txn.InTurn, s.timeouts()).Blocked) > 0
		if held && s.now() >= expiry {
			s.noteStalled(r)
		}
	}
}

func (s *Service) noteStalled(r *Request) {
	s.stalledUntil.Store(int64(s.now() + s.timeouts().Hold))
	r.Client.NoteStalled()
}

// runSplit runs the part of each shard as a unit of its own, all at once.
func (s *Service) runSplit(ctx context.Context, r *Request, u *txn.Unit) txn.Result {
	type part struct {
		txn.Unit
		at []int
		txn.Result
	}
	v, parts := s.node.View(), map[*topology.Node]*part{}
	for i, op := range u.Ops {
		owner := ownerOf(v, op.Slot)
		if parts[owner] == nil {
			parts[owner] = &part{Unit: txn.Unit{User: u.User, Login: u.Login, Proto: u.Proto, MaxReadBytes: u.MaxReadBytes}}
		}
		p := parts[owner]
		p.Ops, p.Checks, p.at = append(p.Ops, op), append(p.Checks, u.Checks[i]), append(p.at, i)
	}
	var all sync.WaitGroup
	for _, p := range parts {
		all.Go(func() { p.Result = s.run(ctx, r, &p.Unit) })
	}
	all.Wait()
	res := txn.Result{Status: txn.OK, Replies: make([][]byte, len(u.Ops))}
	var replyBytes int64
	for _, p := range parts {
		if p.Status != txn.OK && res.Status != txn.Lost {
			res.Status, res.Err = p.Status, p.Err
		}
		for k, reply := range p.Replies {
			res.Replies[p.at[k]], replyBytes = reply, replyBytes+int64(len(reply))
		}
	}
	if !u.Ops[0].Write && replyBytes > u.MaxReadBytes {
		return txn.Result{Status: txn.Failed, Err: string(plan.ErrReplyTooLarge)}
	}
	return res
}

// network implements txn.Network for one attempt. The coordinator runs on the goroutine of the client's request.
type network struct {
	s      *Service
	client context.Context
	*Request
	view    *topology.View // for the holds, so that a shard has one primary
	owners  []txn.Owner    // saves an allocation for each slot
	granted []string       // the nodes that have granted a hold
	// events has room for a callback from each shard. The coordinator never waits for more, so a sender does not block.
	events chan func()
	local  func() // a call to this node, which runs after those to other nodes have been sent
}

// reaches probes the primaries of u that may be down, and reports whether all of them answer. Without this check, an
// attempt would hold slots on healthy shards while it waits for a dead one.
func (s *Service) reaches(v *topology.View, u *txn.Unit, timeout time.Duration) bool {
	return !slices.ContainsFunc(s.admission.doubtful(v, u), func(node bus.NodeID) bool {
		probe := &txn.Request{Kind: txn.Forget, ID: txn.ID{Origin: s.origin}} // no attempt has this id
		ctx, cancel := context.WithTimeout(s.lifetime, timeout)
		defer cancel()
		d := s.node.Send(ctx, node, stepCommand(probe))
		status := d.response(probe).Status
		return d.Refusal == "" && (status == txn.Retry || status == txn.Lost) // the attempt reports a refused login
	})
}

func (s *Service) attempt(ctx context.Context, r *Request, u *txn.Unit, order txn.Order, t txn.Timeouts) (res txn.Result) {
	v := s.node.View()
	if !s.reaches(v, u, t.Hold) {
		return txn.Result{Status: txn.Retry}
	}
	n := &network{s: s, client: ctx, Request: r, view: v, events: make(chan func(), min(len(v.Nodes), len(u.Ops)+len(u.Watched)))}
	var blocked <-chan time.Time
	if r.maxHoldWait > 0 {
		blocked = time.After(r.maxHoldWait)
	}
	began := s.now()
	c := txn.Coordinate(txn.ID{Origin: s.origin, Seq: s.attempts.Add(1)}, u, order, n, t, func(r txn.Result) { res = r })
	for n.view = nil; res.Status == 0; {
		if local := n.local; local != nil {
			n.local = nil
			local()
		}
		if len(n.events) > 0 { // a result counts even if the node is stopping
			(<-n.events)()
			continue
		}
		select {
		case f := <-n.events:
			f()
		case <-blocked:
			c.Withdraw()
		case <-s.lifetime.Done():
			return txn.Result{Status: txn.Lost}
		}
	}
	if r.batchable && res.Status == txn.OK {
		s.batching.noteWriteTime(s.now() - began)
	}
	return res
}

func (n *network) Now() time.Duration { return n.s.now() }
func (n *network) Cancelled() bool    { return n.client.Err() != nil || n.Client.Abandoned(n.client) }

func (n *network) Epoch(node string) uint64 { return n.s.admission.epoch(node) }

func (n *network) After(d time.Duration, f func()) {
	time.AfterFunc(d, func() { n.events <- f })
}

func ownerOf(v *topology.View, s slot.Slot) *topology.Node {
	if i, ok := v.OwnerOf(s); ok {
		return &v.Nodes[i]
	}
	return nil
}

func (n *network) Owner(s slot.Slot) (txn.Owner, bool) {
	v := n.view
	if v == nil {
		v = n.s.node.View()
	}
	owner := ownerOf(v, s)
	if owner == nil {
		return txn.Owner{}, false
	}
	i := slices.IndexFunc(n.owners, func(o txn.Owner) bool { return o.Node == string(owner.ID[:]) })
	if i < 0 {
		i, n.owners = len(n.owners), append(n.owners, txn.Owner{Shard: string(owner.Shard[:]), Node: string(owner.ID[:])})
	}
	return n.owners[i], true
}

func (n *network) Send(node string, r *txn.Request) {
	if r.Kind == txn.Forget {
		n.s.finished.add(bus.NodeID([]byte(node)), r.ID)
		n.s.needTicks()
		return
	}
	t := n.s.timeouts()
	// A lost Release blocks the slots until their hold expires, so it is repeated. A node that granted no hold may be down, and
	// gets it once.
	repeatUntil := n.s.now()
	if slices.Contains(n.granted, node) {
		repeatUntil += t.Hold
	}
	n.s.running.spawn(func() {
		for n.s.send(bus.NodeID([]byte(node)), r, t.Hold).Status != txn.OK && n.s.now() < repeatUntil {
			if !sleep.For(n.s.lifetime, t.Retry()) {
				return
			}
		}
	})
}

func (n *network) Call(node string, r *txn.Request, timeout time.Duration, done func(txn.Response)) {
	if r.Kind == txn.Hold {
		groups := n.s.store.Groups()
		if !n.SameSlots(groups) {
			groups = n.Groups
		}
		r.Lock.Groups = groups.Digest()
	}
	if len(r.Others) > 0 && slices.ContainsFunc(n.Commands, mayMoveValue) {
		n.s.movedUntil.Store(int64(n.s.now() + warnFor))
		n.MayHaveMovedValue = true
	}
	if len(r.Calls) > 0 {
		n.Client.NoteWrite(bus.NodeID([]byte(node)))
	}
	if slices.ContainsFunc(n.Commands, func(c plan.Command) bool { return mayPublish(c.Cmd) }) && slices.ContainsFunc(r.Calls, n.s.mayPublish) {
		n.Client.NotePublish(bus.NodeID([]byte(node)))
	}
	answered := func(got txn.Response) {
		if r.Kind == txn.Hold {
			n.s.admission.noteHold(node, got)
			if got.Status == txn.OK {
				n.granted = append(n.granted, node)
			}
		}
		done(got)
	}
	post := func(got txn.Response) { n.events <- func() { answered(got) } }
	switch to := bus.NodeID([]byte(node)); {
	case r.Kind == txn.Hold && len(r.Lock.Watched) > 0:
		n.s.running.spawn(func() { post(n.sendWatched(to, r, timeout)) })
	case to != n.s.node.View().Self:
		n.s.node.Begin(to, stepCommand(r), timeout, func(d Delivery) { n.events <- func() { answered(d.response(r)) } })
	case n.local != nil: // a slot has moved to this node during the attempt
		n.s.running.spawn(func() { post(n.s.send(to, r, timeout)) })
	default:
		n.local = func() {
			if answer := n.s.submit(r); len(answer) > 0 {
				post(<-answer)
			} else {
				n.s.running.spawn(func() { post(n.s.await(answer, timeout)) })
			}
		}
	}
}

// sendWatched sends a Hold on the connection that has the watches. A watch fails if its slot has moved or its connection is lost.
func (n *network) sendWatched(to bus.NodeID, r *txn.Request, timeout time.Duration) txn.Response {
	lost := txn.Response{Status: txn.Changed, Err: ErrWatchLost.Error()}
	i := slices.IndexFunc(n.Watches, func(w Watch) bool { return w.Node == to })
	if i < 0 || slices.ContainsFunc(n.Watches, func(w Watch) bool { return w.Node != to && slices.Contains(r.Lock.Watched, w.Slot) }) {
		return lost
	}
	ctx, cancel := context.WithTimeout(n.s.lifetime, timeout)
	defer cancel()
	d := n.Watches[i].Send(ctx, stepCommand(r))
	if d.NotRun {
		return lost
	}
	return d.response(r)
}

// send delivers a request to a participant, which may be this node's.
func (s *Service) send(to bus.NodeID, r *txn.Request, timeout time.Duration) txn.Response {
	if to == s.node.View().Self {
		return s.await(s.submit(r), timeout)
	}
	ctx, cancel := context.WithTimeout(s.lifetime, timeout)
	defer cancel()
	return s.node.Send(ctx, to, stepCommand(r)).response(r)
}

// submit gives a request to this node's participant.
func (s *Service) submit(r *txn.Request) <-chan txn.Response {
	answer := make(chan txn.Response, 1)
	s.handle(r, nil, func(got txn.Response) { answer <- got })
	return answer
}

func (s *Service) await(answer <-chan txn.Response, timeout time.Duration) txn.Response {
	select {
	case got := <-answer:
		return got
	case <-time.After(timeout):
	case <-s.lifetime.Done():
	}
	return txn.Response{Status: txn.Lost}
}

// stepChunk is the lowest proto-max-bulk-len. A step has the commands of one shard, so its size depends on where the slots are.
const stepChunk = 1 << 20

func stepCommand(r *txn.Request) [][]byte {
	return slices.AppendSeq([][]byte{[]byte("CLUSTER"), []byte("TXNSTEP")}, slices.Chunk(encode(r, (*coder).request), stepChunk))
}

func (d Delivery) response(r *txn.Request) txn.Response {
	line, rest, _ := bytes.Cut(d.Reply, []byte("\r\n"))
	switch {
	case d.Refusal != "" && r.Kind == txn.Hold: // the later steps must be repeated until they succeed
		return txn.Response{Status: txn.Failed, Err: string(d.Refusal)}
	case d.NotRun:
		return txn.Response{Status: txn.Retry}
	case bytes.HasPrefix(line, []byte("$")):
		if got, err := decode(bytes.TrimSuffix(rest, []byte("\r\n")), (*coder).response); err == nil {
			return *got
		}
	case bytes.HasPrefix(line, []byte("-")): // the command was refused before it reached the participant
		if err := resp.Error(line[1:]); transient(err) {
			return txn.Response{Status: txn.Retry}
		} else if err.Code() != resp.ErrInDoubt.Code() {
			return txn.Response{Status: txn.Failed, Err: string(err)}
		}
	}
	return txn.Response{Status: txn.Lost}
}
