package txn

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// Op is a call whose keys are in one slot.
type Op struct {
	Call
	Slot slot.Slot
	// Write is set if the call changes data. In a planned unit, it means that the plan may change the slot.
	Write bool
	// Receives is set for a planned write that stores a value which another write of the unit may remove.
	Receives bool
	// Joins is set for a check whose arguments may be appended to the previous check. Both must be parts of one client
	// command, because an ACL selector has to allow all keys of a check.
	Joins bool

	member int32 // of a check in a merged unit; those of different members do not join
}

// Unit is work that must be atomic. A Coordinator does not modify it.
type Unit struct {
	// Ops run in this order in each slot.
	Ops []Op
	// Plan, if not nil, makes the unit a planned one: Ops only read, and Plan derives the writes from their replies while all
	// slots are held. It may write only to slots of Ops that have Write set.
	Plan func(replies [][]byte) []Op
	// PlannedReads is the number of reads among the ops that Plan returns.
	PlannedReads int64
	// Watched, Grows, Operands and Checks are distributed to the shards' locks by slot; see Lock.
	Watched, Grows   []slot.Slot
	Operands, Checks []Op
	// Full and Reader are copied to the Lock of every shard.
	Full, Reader bool
	// Admit lists commands that are added to Lock.Checks for every shard.
	Admit []Call
	// Scripts go to every shard.
	Scripts [][]byte
	// MaxOperandBytes and MaxReadBytes become the Limits.
	MaxOperandBytes, MaxReadBytes int64
	User                          string
	Login                         uint8
	Proto                         int

	expected []string // the replies to the leading Ops, which are guards; any other ends the attempt as Changed
}

func (u *Unit) size() (total int64) {
	for _, op := range u.Ops {
		total += Size([]Call{op.Call})
	}
	return total
}

// Owner is a shard and its primary.
type Owner struct{ Shard, Node string }

// Network is the cluster as a Coordinator sees it. Callbacks run on the coordinator's goroutine, after the call that took them
// has returned.
type Network interface {
	Now() time.Duration
	After(d time.Duration, f func())
	// Owner returns the current owner of s, if it has one.
	Owner(s slot.Slot) (Owner, bool)
	// Epoch returns Response.Epoch of a hold that node has granted earlier, or 0.
	Epoch(node string) uint64
	// Call sends r at most once, and calls done once. The status is Lost after timeout.
	Call(node string, r *Request, timeout time.Duration, done func(Response))
	// Send is Call without an answer.
	Send(node string, r *Request)
	// Cancelled reports whether the client has left.
	Cancelled() bool
}

// Result is the outcome of an attempt. With the status OK the unit has taken effect, with Lost it may have, and otherwise it has
// not and never will.
type Result struct {
	Status Status
	Err    string
	// Replies belong to Unit.Ops, or to the result of Unit.Plan. A reply is nil if it was lost in a failure after the decision.
	Replies [][]byte
	// ReadTime is how long an aborted attempt took until its last reads were answered, its plan was complete, a large
	// intent timed out, or the wait for an intent's fsync ended.
	ReadTime time.Duration
	// Elapsed is how long an aborted attempt took in all.
	Elapsed time.Duration
	// Blocked is that of the Response that ended the attempt.
	Blocked []slot.Slot
}

// part is one shard's share of an attempt.
type part struct {
	Owner
	lock     Lock
	readAt   []int // for each of lock.Reads, its index in Unit.Ops
	calls    []Call
	callAt   []int // for each of calls, its index in Result.Replies
	joining  bool  // the last of lock.Checks has Op.Joins
	member   int32 // of the last of lock.Checks
	receives bool  // one of calls has Op.Receives
	asked    bool  // it may have a hold or an intent
	advanced bool  // it has confirmed or prepared
}

func (p *part) slot() slot.Slot { return p.lock.Slots[0] }

func (p *part) addCheck(op Op) {
	l := &p.lock
	if op.Joins && p.joining && op.member == p.member {
		if last := &l.Checks[len(l.Checks)-1]; last.DB == op.DB && bytes.Equal(last.Argv[0], op.Argv[0]) {
			last.Argv = append(last.Argv, op.Argv[1:]...)
			return
		}
	}
	p.joining, p.member = op.Joins, op.member
	if op.Joins && len(l.Checks) == 0 {
		op.Argv = append(make([][]byte, 0, 2*len(l.Slots)+1), op.Argv...)
	} else {
		op.Argv = slices.Clip(op.Argv) // an append must not modify the unit
	}
	l.Checks = append(l.Checks, op.Call)
}

// Coordinator runs one attempt at a unit on the entry node. It is not safe for concurrent use.
//
// It sends Decide only after all other shards have prepared or confirmed. After that it aborts only if the Decide
// certainly had no effect. If the answer is lost, the home may have decided, so the coordinator leaves the intents to
// recovery.go.
type Coordinator struct {
	id       ID
	unit     *Unit
	net      Network
	timeouts Timeouts
	done     func(Result) // nil after the attempt has ended

	parts   []*part // in the order of shard ids
	bySlot  map[slot.Slot]*part
	home    *part   // nil if nothing is written
	others  []*part // the other written shards
	replies [][]byte
	left    Limits // after the holds so far

	awaitsHold bool // a Hold InTurn without a Decide is unanswered
	withdrawn  bool // see Withdraw

	began, readTime time.Duration // see Result.ReadTime
}

// Coordinate starts an attempt to run u, and calls done when it has ended. Each attempt needs a new id.
func Coordinate(id ID, u *Unit, order Order, net Network, t Timeouts, done func(Result)) *Coordinator {
	c := &Coordinator{id: id, unit: u, net: net, timeouts: t, done: done, bySlot: make(map[slot.Slot]*part, min(len(u.Ops), slot.Count)), replies: make([][]byte, len(u.Ops))}
	c.began = net.Now()
	if !c.split() {
		c.finish(Result{Status: Retry})
		return c
	}
	if order == AtOnce && c.mayHoldAtOnce() {
		c.holdAtOnce()
	} else {
		c.hold(0)
	}
	return c
}

// Withdraw aborts the attempt if it is waiting for an InTurn Hold that includes no Decide, and otherwise does nothing.
// The Release that it sends could arrive before the Hold, so the coordinator still waits for the shard's answer and
// then releases again.
func (c *Coordinator) Withdraw() {
	if c.awaitsHold {
		c.withdrawn = true
		c.release()
	}
}

// split assigns the unit to shards, and reports whether all its slots have an owner.
func (c *Coordinator) split() bool {
	u := c.unit
	for _, op := range u.Ops {
		p := c.partOf(op.Slot)
		if p == nil {
			return false
		}
		p.lock.Exclusive = p.lock.Exclusive || op.Write
	}
	for _, s := range u.Watched {
		p := c.partOf(s)
		if p == nil {
			return false
		}
		p.lock.Watched = append(p.lock.Watched, s)
	}
	slices.SortFunc(c.parts, func(a, b *part) int { return cmp.Compare(a.Shard, b.Shard) })
	for _, p := range c.parts {
		if n := len(p.lock.Slots); p.lock.Exclusive {
			p.calls, p.callAt = make([]Call, 0, n), make([]int, 0, n)
		}
	}
	c.assignOps()
	for _, s := range u.Grows {
		c.bySlot[s].lock.Grows = true
	}
	for _, op := range u.Operands {
		l := &c.bySlot[op.Slot].lock
		l.Operands = append(l.Operands, op.Call)
	}
	for _, op := range u.Checks {
		c.bySlot[op.Slot].addCheck(op)
	}
	c.chooseHome()
	return true
}

// assignOps decides when each op runs, and sets the limits. A read runs when the hold is granted, unless the unit
// writes to its slot first; it then runs with the writes. The rule looks at slots and not at shards, so whether a unit
// exceeds a limit does not depend on which shards own its slots.
func (c *Coordinator) assignOps() {
	u, written, lateReads := c.unit, slot.Set{}, c.unit.PlannedReads
	for i, op := range u.Ops {
		p := c.bySlot[op.Slot]
		if u.Plan != nil || !op.Write && !written.Has(op.Slot) {
			p.lock.Reads, p.readAt = append(p.lock.Reads, op.Call), append(p.readAt, i)
			continue
		}
		p.calls, p.callAt = append(p.calls, op.Call), append(p.callAt, i)
		written.Add(op.Slot)
		if !op.Write {
			lateReads++
		}
	}
	c.left = Limits{OperandBytes: u.MaxOperandBytes, ReadBytes: u.MaxReadBytes}
	if lateReads > 0 {
		c.left.LateReadBytes = u.MaxReadBytes / lateReads
	}
}

// partOf returns the part that holds s, or nil if s has no owner.
func (c *Coordinator) partOf(s slot.Slot) *part {
	if p := c.bySlot[s]; p != nil {
		return p
	}
	owner, ok := c.net.Owner(s)
	if !ok {
		return nil
	}
	i := slices.IndexFunc(c.parts, func(p *part) bool { return p.Shard == owner.Shard })
	if i < 0 {
		lock := Lock{Checks: slices.Clip(c.unit.Admit), Scripts: c.unit.Scripts, User: c.unit.User, Login: c.unit.Login, Proto: c.unit.Proto}
		lock.Full = c.unit.Full
		lock.Reader = c.unit.Reader
		lock.Slots = make([]slot.Slot, 0, min(len(c.unit.Ops), 64))
		i, c.parts = len(c.parts), append(c.parts, &part{Owner: owner, lock: lock})
	}
	p := c.parts[i]
	p.lock.Slots, c.bySlot[s] = append(p.lock.Slots, s), p
	return p
}

// chooseHome prefers a shard that receives a value, because a home needs one fsync for that, and another shard two.
func (c *Coordinator) chooseHome() {
	if i := slices.IndexFunc(c.parts, func(p *part) bool { return p.receives }); i >= 0 {
		c.home = c.parts[i]
	}
	for _, p := range c.parts {
		switch {
		case len(p.calls) == 0 || p == c.home:
		case c.home == nil:
			c.home = p
		default:
			c.others = append(c.others, p)
		}
	}
}

// next returns the request that follows the hold of p.
func (c *Coordinator) next(p *part) *Request {
	if len(p.calls) == 0 {
		return &Request{Kind: Confirm, ID: c.id}
	}
	r := &Request{Kind: Prepare, ID: c.id, Calls: p.calls, Home: c.home.slot(), Receives: p.receives && len(c.others) > 0}
	if p == c.home {
		r.Kind = Decide
		for _, other := range c.others {
			r.Others = append(r.Others, other.slot())
		}
	}
	return r
}

// hold takes the hold of parts[i] and of all later parts. The last request includes the next step if that is known and does not
// have to wait for another shard.
func (c *Coordinator) hold(i int) {
	if i == len(c.parts) {
		c.prepare()
		return
	}
	p, r := c.parts[i], &Request{ID: c.id}
	known := c.unit.Plan == nil
	if i == len(c.parts)-1 && known && (p != c.home || i == 0 && len(c.unit.expected) == 0) {
		r = c.next(p)
	}
	r.Kind, r.Then, r.Lock, p.asked = Hold, r.Kind, &p.lock, true
	p.lock.Limits, p.lock.Extension = c.left, c.timeouts.Extension
	if r.Then == Decide {
		c.decide(r)
		return
	}
	timeout := c.timeouts.Hold + c.timeouts.Extension
	if len(p.readAt) > 0 {
		timeout = max(timeout, c.timeouts.Read)
	}
	c.awaitsHold = true
	c.net.Call(p.Node, r, timeout, func(got Response) {
		c.awaitsHold = false
		if len(got.Reads) > 0 {
			c.readTime = c.net.Now() - c.began
		}
		if c.withdrawn || got.Status != OK || len(got.Reads) != len(p.readAt) {
			c.abort(got)
			return
		}
		c.held(p, r, got)
		c.hold(i + 1)
	})
}

// held records the answer to a granted hold.
func (c *Coordinator) held(p *part, r *Request, got Response) {
	c.collect(p.readAt, got.Reads)
	for _, reply := range got.Reads {
		c.left.ReadBytes -= int64(len(reply))
	}
	p.advanced, c.left.OperandBytes = r.Then != 0, c.left.OperandBytes-got.OperandBytes
}

// prepare runs while all slots are held. It has every shard except the home confirm or prepare.
func (c *Coordinator) prepare() {
	for i, reply := range c.unit.expected {
		if string(c.replies[i]) != reply {
			c.abort(Response{Status: Changed})
			return
		}
	}
	if c.unit.Plan != nil {
		writes := c.unit.Plan(c.replies)
		c.replies, c.readTime = make([][]byte, len(writes)), c.net.Now()-c.began
		for i, op := range writes {
			p := c.bySlot[op.Slot]
			p.calls, p.callAt = append(p.calls, op.Call), append(p.callAt, i)
			p.receives = p.receives || op.Receives
		}
		c.chooseHome()
	}
	pending := 1
	advanced := func() {
		pending--
		switch {
		case pending > 0:
		case c.home == nil:
			c.finish(Result{Status: OK, Replies: c.replies})
		default:
			c.decide(c.next(c.home))
		}
	}
	for _, p := range c.parts {
		if p == c.home || p.advanced {
			continue
		}
		pending++
		c.net.Call(p.Node, c.next(p), c.timeouts.Hold+c.timeouts.Extension, func(got Response) {
			if got.Status == Lost && Size(p.calls) > LargeBytes || p.receives {
				c.readTime = c.net.Now() - c.began
			}
			p.advanced = got.Status == OK
			if p.advanced {
				advanced()
			} else {
				c.abort(got)
			}
		})
	}
	advanced()
}

func (c *Coordinator) decide(r *Request) {
	if c.net.Cancelled() {
		c.abort(Response{Status: Retry})
		return
	}
	c.net.Call(c.home.Node, r, c.timeouts.Finish, func(got Response) {
		switch got.Status {
		case OK:
			if r.Kind == Hold {
				c.collect(c.home.readAt, got.Reads)
			}
			c.collect(c.home.callAt, got.Results)
			c.apply()
		case Lost: // the shards recover by themselves
			c.finish(Result{Status: Lost})
		default:
			c.abort(got)
		}
	})
}

// collect stores replies at the given indexes, unless they were lost.
func (c *Coordinator) collect(indexes []int, replies [][]byte) {
	if len(replies) == len(indexes) {
		for k, at := range indexes {
			c.replies[at] = replies[k]
		}
	}
}

// apply sends Apply to each shard with an intent, and retries with the slot's current owner for Timeouts.Finish. After
// that the unit still counts as successful, because the home has decided it and will complete it.
func (c *Coordinator) apply() {
	pending, applied, deadline := len(c.others), true, c.net.Now()+c.timeouts.Finish
	if pending == 0 {
		c.finish(Result{Status: OK, Replies: c.replies})
	}
	for _, p := range c.others {
		var send func()
		receive := func(got Response) {
			if got.Status != OK && c.net.Now() < deadline {
				c.net.After(c.timeouts.Retry(), send)
				return
			}
			c.collect(p.callAt, got.Results)
			applied = applied && got.Status == OK
			pending--
			if pending > 0 {
				return
			}
			if applied {
				c.net.Send(c.home.Node, &Request{Kind: Forget, ID: c.id})
			}
			c.finish(Result{Status: OK, Replies: c.replies})
		}
		send = func() {
			if owner, ok := c.net.Owner(p.slot()); ok {
				c.net.Call(owner.Node, &Request{Kind: Apply, ID: c.id, Slot: p.slot()}, c.timeouts.Finish, receive)
			} else {
				receive(Response{Status: Retry})
			}
		}
		send()
	}
}

// abort ends an attempt that has not been decided and cannot be, because its Decide was refused or is never sent.
func (c *Coordinator) abort(why Response) {
	if c.done == nil {
		return
	}
	c.release()
	if why.Status != Busy && why.Status != Changed && why.Status != Failed {
		why.Status = Retry
	}
	c.finish(Result{Status: why.Status, Err: why.Err, ReadTime: c.readTime, Elapsed: c.net.Now() - c.began, Blocked: why.Blocked})
}

func (c *Coordinator) release() {
	for _, p := range c.parts {
		if confirmed := p.advanced && len(p.calls) == 0; p.asked && !confirmed {
			c.net.Send(p.Node, &Request{Kind: Release, ID: c.id})
		}
	}
}

func (c *Coordinator) finish(r Result) {
	done := c.done
	c.done = nil
	done(r)
}
