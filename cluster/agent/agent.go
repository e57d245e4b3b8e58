// Package agent drives one node's cluster machine: the goroutine that owns a core.Machine,
// feeds it what happens and performs what it says, in order. It publishes the View, is the
// Router of a clustered node, and answers the CLUSTER group. cluster/node builds one and
// joins it to the data side by callbacks. It must not know replication, migration or the
// walk of a request, and it never takes a stripe of the store on its own goroutine.
//
// # Concurrency
//
// One goroutine, the loop, owns the machine and the pending commands. Four
// things leave it for other goroutines: the View (atomic pointer), the routes made from it
// (atomic pointer), the lease deadline (atomic number) and the callbacks of Options. The
// loop never waits for a stripe, a client or a connection: so a handler that holds stripes may
// wait for the loop, and a busy data path cannot cost the node its lease. (One that hangs does:
// whoever owns it reports that, see core.Local.Silent.) Nor does the loop wait for the disk. The saver
// goroutine owns the state file, and an outbox holds back the effects that depend on a pending save.
package agent

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/outbox"
	"github.com/sextantdb/sextant/cluster/shard/route"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	// maxInbox bounds the messages waiting for the loop. A link that finds it full waits, and
	// so stops reading its connection.
	maxInbox = 1024
	// maxAdmin bounds the operator's commands waiting for the loop; more are refused.
	maxAdmin = 256
	// maxPending bounds the commands the machine has yet to answer; more are refused.
	maxPending = 1024
	// maxBatch bounds the inputs that share one fsync.
	maxBatch = 128
	// maxHeld bounds the steps that wait for the disk. Beyond it the loop waits too.
	maxHeld = 1 << 14
	// sampleEvery is how often the data side is asked for its report: at multiples of it.
	sampleEvery = 100 * core.Millisecond
)

// Options make an Agent. Everything but the clocks is needed; callbacks run on the loop,
// must return at once, and must not call the Agent's Close or wait for a stripe.
type Options struct {
	// Dir and File are the directives dir and cluster-config-file.
	Dir, File string
	// DataPresent says that a data set lies in Dir: then an empty state file is refused.
	DataPresent bool
	// DataComplete says that the data set is proven complete; see core.Boot.
	DataComplete bool
	// RestoredFrom and LedIn describe the last clean shutdown; see core.Boot.
	RestoredFrom, LedIn uint64
	Core                core.Config
	Endpoint            Endpoint
	// Disk, if not nil, records the calls on the state file.
	Disk *disk.Watch
	// Leads and ReplicaReads are those of route.Options. Any goroutine may call them.
	Leads, ReplicaReads func() bool
	// Asking is that of route.Options. Any goroutine may call it.
	Asking func(slot.Slot)
	// GroupCommits returns the number of changes of the key groups, for CLUSTERSCAN. Any goroutine may call it.
	GroupCommits func() uint64

	// Local reads the data side's report. It is called at least ten times a second.
	Local func() core.Local
	// InSync, if not nil, gets the replicas that a commit must wait for, in either mode. It takes effect before it returns.
	InSync func(core.InSync)
	// Role and Pause tell the data side what to be. They hand the order on and return; the
	// answer to a Pause comes back through Local.
	Role  func(core.RoleChange)
	Pause func(core.Pause)
	// Events takes what happened, for log and counters.
	Events func([]core.Event)
	// Fatal is told why the agent stopped by itself: its state can no longer be saved. The
	// lease is gone by then; the process should end.
	Fatal func(error)
	// ChannelsDown says whether shard channels are served while the cluster is down; nil: no.
	ChannelsDown func() bool
	// Rerouted, if not nil, is told that slots may have another owner, or nodes another role.
	Rerouted func(old, now *topology.View)
	// Rerouting, if not nil, gets a View before any request is routed by it.
	Rerouting func(*topology.View)
	// Publishing, if not nil, gets every View, including those that change no route.
	Publishing func(*topology.View)
	// Tombstones, if not nil, lists the deleted keys of a slot that a migration target may still hold. Command handlers call it.
	Tombstones func(*store.Txn, slot.Slot) [][]byte
	// Conflict, if not nil, returns why clients may not reassign or open these slots now, or "". Command handlers call it.
	Conflict func(*slot.Set) resp.Error
	// Owners, if not nil, is asked before a client's command takes a slot from another primary. It is not called on the loop.
	Owners Owners
	// RefuseOpen, if not nil, returns why clients may not begin a key-by-key migration, or "". Command handlers call it.
	RefuseOpen func() resp.Error
	// Info, if not nil, returns further fields for CLUSTER INFO. Command handlers call it.
	Info func() []topology.Field
	// Removed, if not nil, reports whether this node has left a cluster whose clients may still ask it for the topology.
	Removed func() bool
	// InUse, if not nil, reports whether a cross-shard transaction needs the slot to stay here. Command handlers call it.
	InUse func(slot.Slot) bool
	// OwnAddress, if not nil, reports whether this node's cluster bus listens on an address. Command handlers call it.
	OwnAddress func(ip string, cport int) bool

	// Pulse brings a beat at each whole multiple of sampleEvery on Clock, shortly after it: the loop sets no timer of its
	// own for what is not due before the next. nil: it always does.
	Pulse <-chan time.Time
	// Clock and WallMs default to BootTime and the system's clock.
	Clock  func() core.Mono
	WallMs func() int64
}

// Agent is one running cluster node.
type Agent struct {
	opt Options

	view   atomic.Pointer[topology.View]
	routes atomic.Pointer[routes]
	lease  atomic.Int64              // core.Mono
	shown  atomic.Pointer[Transport] // links for CLUSTER LINKS; nil before Start
	// timeout is the node timeout, core.Mono.
	timeout atomic.Int64
	// mu is for whoever replaces the routes: the loop, and handlers that withhold slots.
	mu struct {
		sync.Mutex
		withheld []*slot.Set
	}

	inbox chan core.Input
	admin chan adminCall
	poke  chan struct{} // capacity 1: the report has changed
	probe chan probeCall
	quit  chan struct{}
	done  chan struct{} // closed when the loop has ended
	begun atomic.Bool
	end   sync.Once
	work  sync.WaitGroup

	stats    counters
	silences silences
	held     heldMap

	// Owned by the loop (by Open and Start before it runs).

	machine  *core.Machine
	saver    *saver
	saveErr  error // of the save that has failed
	outbox   *outbox.Outbox
	links    Transport
	pending  map[uint64]func(core.AdminReply)
	resets   map[uint64]*slot.Set // by token: the slots withheld until a CLUSTER RESET is answered
	tok      uint64
	wake     core.Mono
	sampleAt core.Mono
	batch    int // steps since the last flush
	endpoint Endpoint
	told     identity
	// up holds the nodes that have a control connection, known to the machine or not yet; late
	// are those that the machine has come to know after their connection came.
	up   map[bus.NodeID]string
	late []bus.NodeID
}

type identity struct {
	self    bus.NodeID
	cluster bus.ClusterID
}

type adminCall struct {
	admin  core.Admin
	done   func(core.AdminReply)
	forget bool // give up the command whose token is tok
	config *core.Config
	end    *Endpoint
	// applied is closed once the new configuration has taken effect.
	applied chan struct{}
	tok     *atomic.Uint64 // told the token
	// withheld is what a handler keeps clients from until the machine knows the command; nil for most.
	withheld *slot.Set
}

type counters struct {
	inputs, steps, inboxFull, adminRefused, saves, saveBytes, generations stat.Counter
	saveMaxUsec                                                           stat.Level
}

// Open locks and reads the state file, starts the machine and makes its first state durable.
// From then on View and Route answer; nothing is sent before Start.
func Open(o Options) (*Agent, error) {
	if o.Clock == nil {
		o.Clock = BootTime
	}
	if o.WallMs == nil {
		o.WallMs = func() int64 { return time.Now().UnixMilli() }
	}
	path := o.File
	if !filepath.IsAbs(path) {
		path = filepath.Join(o.Dir, path)
	}
	file, loaded, err := openState(path, o.DataPresent)
	if err != nil {
		return nil, err
	}
	if err := core.ValidateState(loaded); err != nil {
		file.close()
		return nil, fmt.Errorf("Unrecoverable error: cluster configuration file %s: %w", path, err)
	}
	a := &Agent{
		opt: o, endpoint: o.Endpoint,
		inbox: make(chan core.Input, maxInbox), admin: make(chan adminCall, maxAdmin), poke: make(chan struct{}, 1),
		probe: make(chan probeCall, maxProbes), quit: make(chan struct{}), done: make(chan struct{}),
		pending: map[uint64]func(core.AdminReply){}, resets: map[uint64]*slot.Set{}, up: map[bus.NodeID]string{},
	}
	a.timeout.Store(int64(o.Core.NodeTimeout))
	a.stats.setFile(file)
	file.watch = o.Disk
	a.saver, a.outbox = newSaver(file, &a.stats), outbox.New(driver{a})
	o.Core.Site, o.Core.AsyncSaves = site(path), true
	boot := core.Boot{State: loaded, DataComplete: o.DataComplete, RestoredFrom: o.RestoredFrom, LedIn: o.LedIn, Local: o.Local(), WallMs: o.WallMs()}
	m, first := core.New(o.Core, boot, o.Clock())
	a.machine, a.wake = m, first.Wake
	saved := first.Save
	if err := file.save(saved); err != nil {
		file.close()
		return nil, err
	}
	first.Save = nil
	if first.View == nil {
		first.View = m.View()
	}
	a.lease.Store(int64(first.Lease))
	a.publish(first.View)
	first.View = nil
	a.outbox.Add(first, nil)
	a.step(core.Input{Kind: core.InPersisted, Tok: saved.Tok})
	return a, nil
}

// Start runs the loop over links, which must deliver to a (Receive, LinkUp, LinkDown).
func (a *Agent) Start(links Transport) {
	a.links = links
	a.shown.Store(&links)
	a.begun.Store(true)
	for range probers {
		a.work.Add(1)
		go a.prober()
	}
	go a.loop()
}

// Close ends the loop, saves nothing more and gives the state file free. Links are the
// caller's to close. Any goroutine but the loop may call it, more than once.
func (a *Agent) Close() {
	a.end.Do(func() {
		close(a.quit)
		if !a.begun.Load() {
			close(a.done)
			a.saver.file.close()
		}
	})
	<-a.done
	a.work.Wait()
}

// View is the newest picture. Any goroutine.
func (a *Agent) View() *topology.View { return a.view.Load() }

// Lease is the deadline of this node's right to serve. Any goroutine.
func (a *Agent) Lease() core.Mono { return core.Mono(a.lease.Load()) }

// Poke says that what Local reports has changed. Any goroutine.
func (a *Agent) Poke() {
	select {
	case a.poke <- struct{}{}:
	default:
	}
}

// Reconfigure replaces the changeable parts of the configuration and waits until the View shows
// it: whoever sets an announced port and then asks for CLUSTER NODES sees the new one.
func (a *Agent) Reconfigure(c core.Config, e Endpoint) {
	a.timeout.Store(int64(c.NodeTimeout))
	applied := make(chan struct{})
	select {
	case a.admin <- adminCall{config: &c, end: &e, applied: applied}:
	case <-a.done:
		return
	}
	if !a.begun.Load() {
		return // takes effect when the loop starts
	}
	select {
	case <-applied:
	case <-a.done:
	}
}

// Receive takes a message from an authenticated link; it waits while the inbox is full.
func (a *Agent) Receive(from bus.NodeID, addr string, m *bus.Msg) {
	a.put(core.Input{Kind: core.InMsg, From: from, Addr: addr, Msg: m})
}

// Ignore is Receive for a message that this node has been told to be deaf to.
func (a *Agent) Ignore(m *bus.Msg) { a.put(core.Input{Kind: core.InIgnored, Msg: m}) }

// LinkUp and LinkDown tell of control connections.
func (a *Agent) LinkUp(from bus.NodeID, addr string) {
	a.put(core.Input{Kind: core.InLinkUp, From: from, Addr: addr})
}
func (a *Agent) LinkDown(from bus.NodeID) { a.put(core.Input{Kind: core.InLinkDown, From: from}) }

func (a *Agent) put(in core.Input) {
	select {
	case a.inbox <- in:
		return
	default:
		a.stats.inboxFull.Inc()
	}
	select {
	case a.inbox <- in:
	case <-a.quit:
	}
}

// Do gives the machine an operator's command. done gets the answer on the loop and must not
// block; it is not called after forget. Do never waits: when too much is waiting already it
// reports false.
func (a *Agent) Do(cmd core.Admin, done func(core.AdminReply)) (forget func(), ok bool) {
	tok, withheld := new(atomic.Uint64), a.withhold(&cmd)
	select {
	case a.admin <- adminCall{admin: cmd, done: done, tok: tok, withheld: withheld}:
	default:
		a.letGo(withheld)
		a.stats.adminRefused.Inc()
		return nil, false
	}
	return func() {
		// The loop takes calls in order, so it has seen the command when it sees this. When there
		// is no room the entry stays until the machine answers.
		select {
		case a.admin <- adminCall{forget: true, tok: tok}:
		default:
		}
	}, true
}

// DoWait submits a command and waits for its reply. See Submit.
func (a *Agent) DoWait(cmd core.Admin, atMost time.Duration) (core.AdminReply, bool) {
	return a.Submit(cmd)(atMost)
}

// Submit queues a command without blocking, so the caller may hold stripes. Call wait once for the reply, which is an error if the
// queue was full. It reports false if atMost passes or the agent closes first. The command may then have run, or may still run.
func (a *Agent) Submit(cmd core.Admin) (wait func(atMost time.Duration) (core.AdminReply, bool)) {
	answer := make(chan core.AdminReply, 1)
	forget, queued := a.Do(cmd, func(r core.AdminReply) { answer <- r })
	return func(atMost time.Duration) (core.AdminReply, bool) {
		if !queued {
			return core.AdminReply{Err: string(errBusy)}, true
		}
		timer := time.NewTimer(atMost)
		defer timer.Stop()
		select {
		case r := <-answer:
			return r, true
		case <-timer.C:
			forget()
		case <-a.done:
		}
		select {
		case r := <-answer: // it came at the same time
			return r, true
		default:
			return core.AdminReply{}, false
		}
	}
}

// nestedWait is how long a command is waited for inside MULTI and scripts, where stripes are held and an
// event loop stands still meanwhile: less than what the machine takes for a stuck data path (T/4),
// or else this node would give up its lease while it waits.
func (a *Agent) nestedWait() time.Duration {
	return min(waitFor, time.Duration(a.timeout.Load())/5)
}

// loop is the goroutine that owns the machine.
func (a *Agent) loop() {
	defer close(a.done)
	go a.saver.run()
	defer a.saver.close()
	a.flush()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		if a.outbox.Len() >= maxHeld {
			select {
			case <-a.quit:
				return
			case r := <-a.saver.results:
				if !a.saved(r) {
					return
				}
				a.flush()
			}
		}
		sample := false
		select {
		case <-a.quit:
			return
		case in := <-a.inbox:
			a.feed(in)
		case call := <-a.admin:
			a.hear()
			a.feedAdmin(call)
		case <-a.poke:
			sample = true
		case <-a.opt.Pulse:
		case <-timer.C:
		case r := <-a.saver.results:
			if !a.saved(r) {
				return
			}
		}
		a.drain()
		now := a.opt.Clock()
		if sample || now >= a.sampleAt {
			a.sampleAt = nextBeat(now)
			a.sample()
		} else if now >= a.wake {
			a.step(core.Input{Kind: core.InTick})
		}
		a.flush()
		if a.stopAfterFailedSave() {
			return
		}
		next := min(a.wake, a.sampleAt)
		if now = a.opt.Clock(); a.opt.Pulse != nil && next >= nextBeat(now) {
			timer.Stop()
		} else {
			timer.Reset(time.Duration(max(0, next-now)))
		}
	}
}

// sample gives the machine the data side's current report.
func (a *Agent) sample() { a.step(core.Input{Kind: core.InLocal, Local: new(a.opt.Local())}) }

// nextBeat is when the next sample is due: at the same instant as the machine's tick, whose times are multiples too.
func nextBeat(now core.Mono) core.Mono { return now - now%sampleEvery + sampleEvery }

// drain takes what else is waiting, so that a burst shares one fsync.
func (a *Agent) drain() {
	for a.batch < maxBatch {
		a.hear()
		select {
		case call := <-a.admin:
			a.feedAdmin(call)
		default:
			return
		}
	}
}

// hear takes the waiting messages. They go before operators' commands: redis-cli tells every
// primary of a slot's new owner right behind the first, and one that has the news in its inbox
// already must not ask the voters for what is decided.
func (a *Agent) hear() {
	for a.batch < maxBatch {
		select {
		case in := <-a.inbox:
			a.feed(in)
		default:
			return
		}
	}
}

func (a *Agent) feed(in core.Input) {
	a.stats.inputs.Inc()
	switch in.Kind {
	case core.InMsg:
		a.silences.heard(in.From)
	case core.InLinkUp:
		a.up[in.From] = in.Addr
	case core.InLinkDown:
		delete(a.up, in.From)
		a.silences.expect(in.From, a.opt.Clock(), true)
	}
	a.step(in)
}

// catchUp repeats LinkUp for nodes that called before the machine knew them: it forgets the
// links of strangers.
func (a *Agent) catchUp() {
	late := a.late
	a.late = nil
	for _, id := range late {
		if addr, still := a.up[id]; still {
			a.step(core.Input{Kind: core.InLinkUp, From: id, Addr: addr})
		}
	}
}

// newcomers notes the nodes of v that old does not have and that are connected already. Both
// are sorted by id.
func (a *Agent) newcomers(old, v *topology.View) {
	i := 0
	for j := range v.Nodes {
		id := v.Nodes[j].ID
		for old != nil && i < len(old.Nodes) && old.Nodes[i].ID.Less(id) {
			i++
		}
		if old != nil && i < len(old.Nodes) && old.Nodes[i].ID == id {
			continue
		}
		if _, ok := a.up[id]; ok {
			a.late = append(a.late, id)
		}
	}
}

func (a *Agent) feedAdmin(call adminCall) {
	switch {
	case call.forget:
		delete(a.pending, call.tok.Load())
	case call.config != nil:
		if a.endpoint != *call.end {
			a.endpoint = *call.end
			a.publish(a.View())
		}
		a.sample() // a change of the consistency mode depends on the current state of the data
		a.stepThen(core.Input{Kind: core.InReconfig, Config: call.config}, func() { close(call.applied) })
	case len(a.pending) >= maxPending:
		a.stats.adminRefused.Inc()
		a.letGo(call.withheld)
		call.done(core.AdminReply{Err: string(errBusy)})
	default:
		if k := call.admin.Kind; k == core.AdminLeave || k == core.AdminReset || k == core.AdminForget {
			a.sample() // a departure must wait for a shared state that was first written since the last beat
		}
		a.tok++
		call.tok.Store(a.tok)
		call.admin.Tok = a.tok
		a.pending[a.tok] = call.done
		if call.admin.Kind == core.AdminReset { // it may wait for the voters, even after its client has gone
			a.resets[a.tok], call.withheld = call.withheld, nil
		}
		a.stepThen(core.Input{Kind: core.InAdmin, Admin: &call.admin}, func() { a.letGo(call.withheld) })
	}
}

const errBusy resp.Error = "ERR Too many cluster commands are pending"

func (a *Agent) step(in core.Input) { a.stepThen(in, nil) }

// stepThen gives the machine an input. performed, if not nil, is called after the effects have been performed.
func (a *Agent) stepThen(in core.Input, performed func()) {
	a.stats.steps.Inc()
	in.WallMs = a.opt.WallMs()
	e := a.machine.Step(a.opt.Clock(), in)
	a.wake = e.Wake
	if e.Sample {
		a.Poke()
	}
	a.batch++
	a.outbox.Add(e, performed)
}

// flush performs the effects that wait for no save, and starts the next save.
func (a *Agent) flush() {
	for a.outbox.Flush(); len(a.late) > 0; a.outbox.Flush() {
		a.catchUp()
	}
	a.batch = 0
	a.trackHeldMap()
}

// saved performs the effects of a completed save. It returns false if the agent has stopped.
func (a *Agent) saved(r saveResult) bool {
	if r.err != nil {
		a.saveErr = r.err
		a.step(core.Input{Kind: core.InSaveFailed})
		return !a.stopAfterFailedSave()
	}
	a.outbox.Saved()
	a.step(core.Input{Kind: core.InPersisted, Tok: r.tok})
	return true
}

// stopAfterFailedSave stops the agent if a save has failed, and reports whether it did. A primary first lets its replica take over.
func (a *Agent) stopAfterFailedSave() bool {
	stops := a.saveErr != nil && (!a.machine.Leaving() || a.outbox.Len() >= maxHeld)
	if stops {
		a.fail(a.saveErr)
	}
	return stops
}

// driver implements outbox.Driver.
type driver struct{ a *Agent }

func (d driver) Save(s *core.Save)       { d.a.saver.requests <- s }
func (d driver) Send(e *core.Envelope)   { d.a.send(e) }
func (d driver) SetLease(l core.Mono)    { d.a.lease.Store(int64(l)) }
func (d driver) Pause(p core.Pause)      { d.a.opt.Pause(p) }
func (d driver) Perform(e *core.Effects) { d.a.apply(e) }

func (a *Agent) apply(e *core.Effects) {
	if e.InSync != nil && a.opt.InSync != nil {
		a.opt.InSync(*e.InSync)
	}
	a.lease.Store(int64(e.Lease))
	if e.View != nil {
		a.newcomers(a.View(), e.View)
		a.publish(e.View)
	}
	if e.Role != nil {
		a.opt.Role(*e.Role)
	}
	if e.Pause != nil {
		a.opt.Pause(*e.Pause)
	}
	a.identify()
	if e.HangUp {
		a.links.HangUp()
	}
	if e.Peers != nil {
		a.silences.setPeers(e.Peers)
		a.links.SetPeers(e.Peers)
	}
	for i := range e.Send {
		if !e.Send[i].Early {
			a.send(&e.Send[i])
		}
	}
	if len(e.Events) > 0 {
		a.opt.Events(e.Events)
	}
	for _, r := range e.Replies {
		a.letGo(a.resets[r.Tok])
		delete(a.resets, r.Tok)
		if done, ok := a.pending[r.Tok]; ok {
			delete(a.pending, r.Tok)
			done(r)
		}
	}
}

// identify tells the links when this node's name or its cluster's has changed.
func (a *Agent) identify() {
	v := a.View()
	if now := (identity{v.Self, v.Cluster}); now != a.told {
		a.told = now
		a.links.Identify(now.self, now.cluster)
	}
}

// publish replaces the View, and the routes when what they depend on has changed.
func (a *Agent) publish(v *topology.View) {
	if a.opt.Publishing != nil {
		a.opt.Publishing(v)
	}
	old := a.routes.Load() // only the loop changes what it was made of
	if old != nil && old.endpoint == a.endpoint && old.Matches(v) {
		a.view.Store(v)
		return
	}
	if a.opt.Rerouting != nil {
		a.opt.Rerouting(v)
	}
	a.mu.Lock()
	a.reroute(v, a.endpoint)
	a.mu.Unlock()
	a.view.Store(v)
	if a.opt.Rerouted != nil && old != nil {
		a.opt.Rerouted(old.View(), v)
	}
}

// reroute replaces the routes. REQUIRES: mu.
func (a *Agent) reroute(v *topology.View, e Endpoint) {
	var version uint64
	if old := a.routes.Load(); old != nil {
		version = old.version
	}
	a.routes.Store(&routes{route.New(v, a.routeOptions(e), a.mu.withheld...), version + 1, e})
}

// withhold keeps clients from the slots of this node that cmd gives away and that have no keys, until the
// machine has the command and does the same (core's leaving); nil when it gives none away. Nobody can write
// between the count and this: REQUIRES: the stripes under which the keys were counted are still held.
func (a *Agent) withhold(cmd *core.Admin) *slot.Set {
	slots := cmd.Slots
	switch {
	case cmd.SlotKeys > 0:
		return nil
	case cmd.Kind == core.AdminSetSlotNode:
		slots = []slot.Slot{cmd.Slot}
	case needsEmptyNode(cmd.Kind) && cmd.Keys == 0:
		return a.withholdSlots(new(slot.SetOf(slot.Range{Last: slot.Count - 1})))
	case cmd.Kind != core.AdminMoveSlots:
		return nil
	}
	if to, _ := bus.ParseNodeID(cmd.Node); to == a.Self() {
		return nil
	}
	given := new(slot.Set) // also slots of others: one may become this node's before the machine has the command
	for _, s := range slots {
		given.Add(s)
	}
	return a.withholdSlots(given)
}

// needsEmptyNode reports whether a primary that has keys refuses this kind of command. Such a command gives all slots away.
func needsEmptyNode(kind core.AdminKind) bool {
	return kind == core.AdminReset || kind == core.AdminFlushSlots || kind == core.AdminReplicate
}

func (a *Agent) withholdSlots(set *slot.Set) *slot.Set {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.withheld = append(a.mu.withheld, set)
	now := a.routes.Load()
	a.reroute(now.View(), now.endpoint)
	return set
}

// Withholds reports whether a pending command relies on s having no keys here. A writer that bypasses Route calls it while it
// holds the stripe of s. Any goroutine.
func (a *Agent) Withholds(s slot.Slot) bool { return a.routes.Load().Withholds(s) }

// letGo ends withhold.
func (a *Agent) letGo(set *slot.Set) {
	if set == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.withheld = slices.DeleteFunc(a.mu.withheld, func(s *slot.Set) bool { return s == set })
	now := a.routes.Load()
	a.reroute(now.View(), now.endpoint)
}

// fail stops serving at once, answers whoever waits, and tells why.
func (a *Agent) fail(err error) {
	a.lease.Store(0)
	for tok, done := range a.pending {
		done(core.AdminReply{Tok: tok, Err: "ERR error saving the cluster node config: " + err.Error()})
	}
	a.end.Do(func() { close(a.quit) })
	if a.opt.Fatal != nil {
		a.opt.Fatal(err)
	}
}

// Stats registers what the agent counts.
func (a *Agent) Stats(s *stat.Section) {
	c := &a.stats
	s.Counted("cluster_agent_inputs", "Messages and link changes given to the cluster machine.", &c.inputs)
	s.Counted("cluster_agent_steps", "Steps of the cluster machine.", &c.steps)
	s.Counted("cluster_agent_inbox_full", "Times a link had to wait because the machine's inbox was full.", &c.inboxFull)
	s.Counted("cluster_agent_commands_refused", "Cluster commands refused because too many were waiting.", &c.adminRefused)
	s.Counted("cluster_state_saves", "Times the cluster state was made durable.", &c.saves)
	s.Counted("cluster_state_bytes", "Bytes written to the cluster state file.", &c.saveBytes)
	s.Counted("cluster_state_generations", "Times the cluster state file was rewritten whole.", &c.generations)
	s.Int("cluster_state_save_max_usec", "Longest save of the cluster state, in microseconds.", stat.Gauge, c.saveMaxUsec.Load)
	s.Int("cluster_lease_ms_left", "Milliseconds until this node must stop serving without news from the voters; -1 when it needs no lease.",
		stat.Gauge, func() int64 {
			l := a.Lease()
			if l == core.Never {
				return -1
			}
			return int64(max(0, l-a.opt.Clock()) / core.Millisecond)
		})
}

func (c *counters) setFile(f *stateFile) {
	f.wrote = func(n int, whole bool) {
		c.saveBytes.Add(int64(n))
		if whole {
			c.generations.Inc()
		}
	}
}

// Self is this node's id. Any goroutine.
func (a *Agent) Self() bus.NodeID { return a.View().Self }

func (a *Agent) String() string { return fmt.Sprintf("cluster agent of %s", a.Self().Short()) }
