package sim

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/outbox"
	"github.com/sextantdb/sextant/cluster/topology"
)

// clock is a node's view of time: a suspend-proof monotonic clock with an offset and a rate
// error, and a wall clock that may be stepped. lost is what a frozen clock missed; freezing
// breaks the contract of core.Mono and is only done by tests that show why.
type clock struct {
	off, lost core.Mono
	ppm       int64
	wallStep  int64 // ms
}

func (c *clock) read(t core.Mono) core.Mono {
	t -= c.lost
	return c.off + t + t/1000*core.Mono(c.ppm)/1000
}

// when is the true time at which the clock will have reached d; never early.
func (c *clock) when(now, d core.Mono) core.Mono {
	left := d - c.read(now)
	if left <= 0 {
		return now
	}
	return now + left*1000000/core.Mono(1000000+c.ppm) + 1
}

// proc is one node: process, clock, disk and data. It does what cluster/agent's loop does:
// takes waiting inputs in batches and gives their effects to an outbox (driver.go).
type proc struct {
	w     *World
	i     int
	ip    string
	r     *rng
	clk   clock
	disk  disk
	data  dataset
	files files
	srv   *server // of the current or last life

	up        bool
	life      int       // processes so far
	started   core.Mono // true time of this life
	hostDied  bool      // at the last crash
	retired   bool      // an operator took the machine away
	claimedAt core.Mono // when it last proposed itself as the primary
	twin      *proc     // the other process under this name
	lost      bool      // its promises are gone, or nobody listens to them
	settled   bool      // a life of its data has a durable name
	refused   string    // the state file was refused at the last start
	id        bus.NodeID
	cfg       core.Config
	m         *core.Machine
	outbox    *outbox.Outbox
	unsaved   uint64 // the machine's last save if it is not complete, else 0
	clone     bool   // a copy of another process's disk, which must not become the node
	insp      core.Inspect
	view      *topology.View
	lease     core.Mono // its clock
	peers     []core.Peer
	conns     []*conn
	inbox     []core.Input
	lazily    bool // an fsync for what is not urgent is planned
	looped    bool // a pass of the loop is planned
	wake      core.Mono
	wakeAt    core.Mono // true time of the planned wake-up
	sample    core.Mono // its clock: next report

	paused  core.Mono // SIGSTOP until
	slow    core.Mono // slow CPU until
	slowBy  core.Mono // per input
	busy    core.Mono // the save in progress ends then
	armed   []trap
	replies map[uint64]core.AdminReply

	touched         core.Mono // last time a fault was felt here
	sent            uint64
	epoch           uint64 // greatest epoch it has saved
	leads           ledger
	looked          bool      // insp is newer than what the checker has compared
	syncedLife      int       // the last life in which it replicated or served
	followedLife    int       // the last life in which it replicated; 0 if it has served since
	dataLife        int       // lives of the data set
	kept            keepData  // at the last death
	fedAt, servedAt core.Mono // last time its primary's stream came, and that it executed a command
	grew            core.Mono // last time its data grew by replication
	round           candidacy
	heard           map[bus.NodeID]core.Mono // the last ping from each node of its shard
	keepsFor        uint64                   // the epoch that it handed over to, until a successor has saved
	sawExit         []*server                // the processes that witnessed its last clean stop
	missed          map[bus.NodeID]core.Mono // forgotten nodes that its view lacked
}

// trap is a BUGGIFY point that will go off once.
type trap struct {
	at   faultKind
	down core.Mono
	x    uint64
}

const (
	maxInbox    = 1024
	maxBatch    = 128
	sampleEvery = 100 * core.Millisecond
)

func (p *proc) String() string { return fmt.Sprintf("n%d", p.i) }

func (p *proc) local() core.Mono { return p.clk.read(p.w.now) }

func (p *proc) wall() int64 { return 1700000000000 + int64(p.w.now/core.Millisecond) + p.clk.wallStep }

// running: not stopped by a signal.
func (p *proc) running() bool { return p.up && p.paused <= p.w.now }

// add makes a process; start starts it.
func (w *World) add() *proc {
	i := len(w.procs)
	p := &proc{w: w, i: i, ip: fmt.Sprintf("10.0.%d.%d", i/250, i%250+1), r: stream(w.plan.Seed, forNodes+uint64(i)), replies: map[uint64]core.AdminReply{}}
	p.clk.off = p.r.in(core.Second, 1000*core.Second)
	if w.p.DriftPPM > 0 {
		p.clk.ppm = int64(p.r.n(int(2*w.p.DriftPPM)+1)) - w.p.DriftPPM
	}
	p.cfg = w.p.config(i)
	p.cfg.Site = w.token()
	p.cfg.Witness = w.p.witness && i == w.plan.Primaries*(1+w.plan.Replicas)
	if w.p.MixedTimeouts && p.r.pct(30) {
		p.cfg.NodeTimeout = p.r.in(w.p.T/2, w.p.T)
	}
	if w.p.Announce {
		p.cfg.IP = p.ip
	}
	p.data.init(p)
	p.deleteFiles()
	w.procs = append(w.procs, p)
	w.ips[p.ip] = p
	if len(w.net.lat) < len(w.procs) {
		w.net.grow(len(w.procs))
	}
	for _, q := range w.procs {
		for len(q.conns) < len(w.procs) {
			q.conns = append(q.conns, nil)
		}
	}
	return p
}

// start boots the process from its disk.
func (p *proc) start(complete bool) {
	w := p.w
	if p.up || p.retired {
		return
	}
	loaded, err := p.disk.load(!p.data.empty())
	if err != nil {
		p.refused = err.Error()
		w.log("%s does not start: %v", p, err)
		return
	}
	p.refused = ""
	p.life++
	p.started = p.w.now
	p.up, p.paused, p.busy, p.inbox, p.looped, p.lazily = true, 0, 0, nil, false, false
	p.armed = nil
	p.peers, p.heard, p.sawExit = nil, map[bus.NodeID]core.Mono{}, nil
	p.wakeAt = 0
	p.touched = w.now
	p.cfg.Seed = p.r.next()
	if w.p.Announce {
		p.cfg.IP = p.ip
	}
	// A life whose first save never became durable has proven nothing: cluster/agent opens the state
	// file, and makes its incarnation durable, before the data is touched.
	complete = complete && p.settled
	p.settled = complete
	p.srv = newServer(p)
	boot := core.Boot{State: loaded, DataComplete: complete, Local: p.srv.report(), WallMs: p.wall()}
	w.counts.Restarts++
	m, eff := core.New(p.cfg, boot, p.local())
	p.m = m
	p.insp, p.looked, p.missed = m.Inspect(), true, nil
	p.lease, p.view = 0, nil
	p.sample = p.local()
	w.log("%s starts, complete %v, marker %v, offset %d of history %x", p, complete, p.data.marker.Marker, p.data.offset, p.data.replid[:3])
	w.check.events(p, &eff) // a voter that is alone may win at once
	p.outbox = outbox.New(driver{p, p.life})
	p.queue(eff)
	p.flush()
	p.dialer(p.life)
	p.data.run(p.life)
}

// crash ends the process at once. keep says what is left of its data.
func (p *proc) crash(keep keepData, torn uint64, quietly bool) {
	if !p.up {
		return
	}
	if keep == keepAll && p.data.baseless {
		p.w.check.losesBase(p)
		keep, p.settled = keepStale, false
	}
	p.w.log("%s dies, keeps %s", p, keep)
	p.up = false
	p.touched = p.w.now
	p.disk.crash(torn)
	p.disk.hang.calls = nil
	p.hostDied = quietly
	if quietly { // the host has gone down, so the next process runs in another boot
		p.cfg.Site = p.w.token()
	}
	p.w.net.gone(p, quietly)
	p.data.die(keep)
	p.kept = keep
	p.lease = 0
	p.inbox = nil
}

// input hands the machine something. A full inbox makes links wait; here they lose.
func (p *proc) input(in core.Input) {
	if !p.up || len(p.inbox) >= maxInbox && in.Kind == core.InMsg {
		return
	}
	p.inbox = append(p.inbox, in)
	p.loop()
}

// loop plans a pass, or runs it at once when nothing holds it up.
func (p *proc) loop() {
	if p.looped {
		return
	}
	at := p.paused
	if p.slow > p.w.now {
		at = max(at, p.w.now+p.r.in(0, p.slowBy))
	}
	if at <= p.w.now {
		p.pass()
		return
	}
	p.looped = true
	life := p.life
	p.w.at(at-p.w.now, func() {
		if p.life == life && p.up {
			p.looped = false
			if p.paused > p.w.now {
				p.loop()
				return
			}
			p.pass()
		}
	})
}

// pass is one turn of the agent's loop.
func (p *proc) pass() {
	n := min(len(p.inbox), maxBatch)
	ins := p.inbox[:n]
	p.inbox = append([]core.Input(nil), p.inbox[n:]...)
	for i := range ins {
		p.step(ins[i])
		if p.w.bad != nil {
			return
		}
	}
	now := p.local()
	if now >= p.sample {
		p.sample = now + sampleEvery
		l := p.srv.report()
		p.w.check.sampled(p)
		if l.LinkUp && l.Shard == p.insp.Shard || p.serves() {
			p.syncedLife = p.life
		}
		if p.serves() {
			p.followedLife = 0
		} else if l.LinkUp && l.Shard == p.insp.Shard {
			p.followedLife = p.life
		}
		p.step(core.Input{Kind: core.InLocal, Local: &l})
	} else if now >= p.wake {
		p.step(core.Input{Kind: core.InTick})
	}
	p.flush()
}

// poke makes the agent ask the data side at once.
func (p *proc) poke() {
	if p.up {
		p.sample = p.local()
		life := p.life
		p.w.at(0, func() { // the caller may be performing effects
			if p.up && p.life == life {
				p.loop()
			}
		})
	}
}

func (p *proc) step(in core.Input) {
	w := p.w
	in.WallMs = p.wall()
	w.counts.Steps++
	shard := p.insp.Shard
	e := p.m.Step(p.local(), in)
	w.check.stepped(p, &in, &e)
	if len(w.ambush) > 0 {
		w.waylay(p, &e)
	}
	if p.insp.Shard != shard {
		p.syncedLife, p.followedLife, p.keepsFor = 0, 0, 0
	}
	p.queue(e)
}

// sprung: a trap of this kind goes off here.
func (p *proc) sprung(k faultKind) bool {
	for i, t := range p.armed {
		if t.at == k {
			p.armed = append(p.armed[:i:i], p.armed[i+1:]...)
			p.w.log("%s: trap %s", p, k)
			p.crash(keepAll, t.x, t.x&1 == 0)
			p.revive(t.down, true)
			return true
		}
	}
	return false
}

func (p *proc) revive(d core.Mono, complete bool) {
	life := p.life
	p.w.at(d, func() {
		if p.life == life {
			p.start(complete)
		}
	})
}

// plan sets the timer of the loop.
func (p *proc) plan() {
	w := p.w
	at := p.clk.when(w.now, min(p.wake, p.sample))
	at = max(at, w.now+us)
	if p.wakeAt > w.now && p.wakeAt <= at {
		return
	}
	p.wakeAt = at
	life := p.life
	w.at(at-w.now, func() {
		if p.up && p.life == life && p.wakeAt == at {
			p.wakeAt = 0
			p.loop()
			if p.wakeAt == 0 && !p.looped && p.up {
				p.plan()
			}
		}
	})
}

// publish takes a new view, and notes the identity it shows.
func (p *proc) publish(v *topology.View) {
	old := p.view
	p.view = v
	p.w.check.viewed(p, v)
	if p.id != v.Self {
		if p.w.ids[p.id] == p {
			delete(p.w.ids, p.id)
		}
		p.id = v.Self
		if !p.clone {
			p.w.ids[p.id] = p
		}
		for _, c := range p.conns { // links say hello again under the new name
			if c != nil && old != nil {
				p.w.net.sever(c, p, true)
			}
		}
	}
	// A connection may have come before its node was known: cluster/agent tells of it again.
	known := 0
	for i := range v.Nodes {
		id := v.Nodes[i].ID
		if old != nil { // both are sorted
			for known < len(old.Nodes) && old.Nodes[known].ID.Less(id) {
				known++
			}
			if known < len(old.Nodes) && old.Nodes[known].ID == id {
				continue
			}
		}
		if q := p.w.byID(id); q != nil && q != p {
			if c := p.conns[q.i]; c != nil && p.w.net.lives(c, p) && c.last[c.at(p)] <= p.w.now {
				p.w.at(1, func() {
					if p.w.net.lives(c, p) {
						p.input(core.Input{Kind: core.InLinkUp, From: id, Addr: q.ip})
					}
				})
			}
		}
	}
}

// dialer redials wanted nodes for as long as this life lasts.
func (p *proc) dialer(life int) {
	p.w.at(p.r.in(p.w.p.Redial/2, p.w.p.Redial), func() {
		if p.up && p.life == life {
			if p.running() {
				p.w.net.dial(p)
			}
			p.dialer(life)
		}
	})
}

// admin gives the machine an operator's command and returns its token.
func (p *proc) admin(a core.Admin) uint64 {
	if !p.up {
		return 0
	}
	a.Tok = p.w.token()
	if a.Kind == core.AdminMeet {
		p.w.check.met()
	}
	if a.Kind == core.AdminReset || a.Kind == core.AdminForget {
		p.w.removals = append(p.w.removals, removal{p, p.life, a.Tok})
	}
	a.Keys = p.data.keys
	p.input(core.Input{Kind: core.InAdmin, Admin: &a})
	return a.Tok
}
