package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// The faults of a harsh operator run: long loads, slow disks, partial partitions, rolled-back and
// cloned disks, moving replicas and differing node timeouts. Each starts while all slots are served.

// HarshPlan is OperatorPlan with these faults among the random steps.
func HarshPlan(seed uint64) Plan {
	pl := OperatorPlan(seed)
	tune := pl.Tune
	pl.Tune = func(p *Params) {
		tune(p)
		p.T, p.ColdGrace, p.MaxDataAge, p.ClientEvery, p.ReplEvery = 2*core.Second, 20*core.Second, 8*core.Second, 60*ms, 20*ms
		p.Harsh, p.LoadMax, p.ReplicaMigration, p.Strict, p.StreamPing = true, 2*p.T, true, seed%2 == 0, p.T/4
	}
	return pl
}

func (o operator) harshFault() func() {
	return pick(o.r, o.partition, o.partition, o.slowDisks, o.restartPrimary, o.restartAhead, o.rollBack, o.rollBack, o.cloneShard,
		o.isolateWithLongerTimeout, o.outliveReplica, o.crashInFullSync, o.moveReplica, o.splitVoterChange,
		o.outageWithSavedReplica, o.outageAfterHandover, o.stopAhead)
}

// settle starts all nodes and waits until every replica is in sync.
func (o operator) settle() bool {
	w := o.w
	for _, p := range w.procs {
		p.start(true)
	}
	whole := func() bool {
		for _, p := range w.procs {
			rec := w.check.newest[p.insp.Shard]
			inSync := p.serves() || p.data.link != nil && p.data.link.up && p.syncedLife == p.life
			if !p.retired && (!inSync || !rec.Has(bus.NewMember(p.id, p.insp.Inc)) || !p.view.VotersSettled) {
				return false
			}
		}
		return true
	}
	w.until(5*w.p.T, whole)
	w.run(w.p.T)
	return whole()
}

// pair returns a primary and one of its replicas in a settled cluster, or nil.
func (o operator) pair() (primary, replica *proc) {
	if !o.settle() {
		return nil, nil
	}
	primary = o.choose(func(p *proc) bool { return p.serves() && len(o.w.replicasOf(p)) > 0 })
	if primary == nil {
		return nil, nil
	}
	return primary, pick(o.r, o.w.replicasOf(primary)...)
}

// cut blocks both directions between the pairs of nodes that satisfy apart, until heal.
func (o operator) cut(apart func(x, y *proc) bool) {
	w := o.w
	w.partitioned = core.Never
	for i, x := range w.procs {
		for _, y := range w.procs[:i] {
			if apart(x, y) || apart(y, x) {
				w.log("--- cut between %s and %s", x, y)
				w.net.cutOff(x, y, core.Never)
				w.net.cutOff(y, x, core.Never)
				x.touched, y.touched = core.Never, core.Never
			}
		}
	}
}

// heal ends the partition and lets the nodes reconnect.
func (o operator) heal() {
	w := o.w
	w.log("--- the partition ends")
	w.net.heal()
	w.partitioned = w.now + w.p.T
	for _, p := range w.procs {
		p.touched = min(p.touched, w.now)
	}
	w.run(w.p.T)
}

// requireSteady runs for d, in which the given primaries must keep serving.
func (o operator) requireSteady(d core.Mono, primaries []*proc) {
	o.w.until(d, func() bool {
		if i := slices.IndexFunc(primaries, func(p *proc) bool { return !p.serves() }); i >= 0 {
			o.w.violated(unavailable, "%s has stopped serving\n%s", primaries[i], o.w.dump())
		}
		return false
	})
}

// partition cuts random links, or all links of a primary except those to its replicas.
func (o operator) partition() {
	w, share := o.w, pick(o.r, 0, 5, 10, 20)
	lone := o.choose((*proc).serves)
	w.run(w.p.T)
	o.cut(func(x, y *proc) bool {
		return o.r.pct(share) || share == 0 && x == lone && y.insp.Shard != x.insp.Shard
	})
	w.requireAvailable(4*w.p.T+w.p.LoadMax, false)
	o.heal()
	w.requireAvailable(3*w.p.T+w.p.LoadMax, false)
}

// slowDisks makes fsync slow at most nodes, and then causes decisions that need them.
func (o operator) slowDisks() {
	w := o.w
	primary, replica := o.pair()
	if primary == nil {
		return
	}
	fsync := pick(o.r, w.p.T/3, w.p.T, 2*w.p.T)
	for _, p := range w.procs {
		if o.r.pct(80) {
			p.disk.slow, p.disk.slowAtLeast, p.disk.slowBy = core.Never, fsync, fsync
		}
	}
	w.log("--- fsync takes %d ms", fsync/ms)
	switch serving := w.primaries(); o.r.n(3) {
	case 0:
		replica.admin(core.Admin{Kind: core.AdminLeave})
		w.until(w.p.T+3*fsync, func() bool { return replica.unsaved == 0 })
		o.requireSteady(w.p.T/2, serving)
		replica.crash(keepAll, 0, false)
		o.requireSteady(12*fsync, serving)
	case 1:
		primary.admin(core.Admin{Kind: core.AdminBumpEpoch})
		o.requireSteady(8*fsync, serving)
	default:
		o.kill(primary)
		w.requireAvailable(3*w.p.T+30*fsync, true)
	}
	for _, p := range w.procs {
		p.disk.slow, p.disk.slowAtLeast = 0, 0
	}
	w.run(2*fsync + w.p.T)
}

// quickRestart is how soon a shard must serve after a restart of its primary. It is less than any wait for a lease.
const quickRestart = 450 * ms

// restartPrimary has a supervisor restart a primary whose replica holds every write.
func (o operator) restartPrimary() {
	w := o.w
	p, replica := o.pair()
	if p == nil || !w.until(w.p.T, func() bool { return replica.data.offset == p.data.offset }) {
		return
	}
	p.settled = w.p.Strict || o.r.pct(30)
	p.crash(keepAll, 0, false)
	p.start(true)
	w.run(1)
	if !w.until(quickRestart, func() bool { return w.slotsServed() == slot.Count }) {
		w.violated(slowRestart, "the shard of %s does not serve %d ms after the restart\n%s", p, quickRestart/ms, w.dump())
	}
}

// diskImage is a snapshot of a node's volume.
type diskImage struct {
	state []byte
	data  dataset
}

func (p *proc) image() *diskImage {
	img := &diskImage{state: slices.Clone(p.disk.file), data: dataset{kv: slices.Clone(p.data.kv)}}
	img.data.copyOf(&p.data)
	return img
}

// rollBack returns a node's volume to an earlier snapshot. In strict mode the rest of the shard may be down meanwhile.
// The other voters must form a quorum, because only they can tell a rollback from a restart.
func (o operator) rollBack() {
	w := o.w
	primary, replica := o.pair()
	if primary == nil {
		return
	}
	p := pick(o.r, primary, primary, replica)
	if !w.hasQuorum(func(q *proc) bool { return q.up && q != p }) {
		return
	}
	img := p.image()
	if o.r.pct(50) { // changes every voter's registers
		primary.admin(core.Admin{Kind: core.AdminBumpEpoch})
	}
	w.run(2 * w.p.T)
	var down []*proc
	if w.p.Strict && len(w.check.shards) > 1 && o.r.pct(40) {
		down = w.replicasOf(p)
	}
	for _, q := range down {
		q.crash(keepAll, 0, o.r.pct(30))
	}
	w.log("--- %s is rolled back", p)
	p.crash(keepAll, 0, o.r.pct(30))
	p.disk.file = img.state
	p.restore(&img.data)
	promised := w.check.regs[p.id]
	w.check.reset(p)
	p.start(w.p.Strict)
	w.run(2*w.p.T + w.p.LoadMax)
	for _, g := range p.insp.Regs {
		if g.Promised < promised[g.Shard].Promised && p.insp.IsVoter {
			w.violated("register went back", "%s votes with the promises of its snapshot", p)
		}
	}
	for _, q := range down {
		q.start(true)
	}
	w.requireAvailable(3*w.p.T+w.p.LoadMax, false)
}

// cloneShard starts snapshots of a shard's volumes beside the originals, which must not be disturbed.
func (o operator) cloneShard() {
	w := o.w
	primary, _ := o.pair()
	if primary == nil {
		return
	}
	var clones []*proc
	for _, p := range append(w.replicasOf(primary), primary) {
		img, clone := p.image(), w.add()
		clone.disk.file, clone.clone, clone.settled = img.state, true, true
		clone.restore(&img.data)
		clones = append(clones, clone)
	}
	w.run(w.p.T)
	w.doubled = true
	for _, clone := range clones {
		clone.start(w.p.Strict)
	}
	o.requireSteady(5*w.p.T, w.primaries())
	for _, clone := range clones {
		clone.crash(keepAll, 0, false)
		clone.retired = true
	}
	w.doubled = false
	w.run(w.p.T / 2)
}

func (p *proc) setTimeout(t core.Mono) {
	p.cfg.NodeTimeout = t
	cfg := p.cfg
	p.input(core.Input{Kind: core.InReconfig, Config: &cfg})
}

// isolateWithLongerTimeout cuts off a primary whose node timeout exceeds that of the voters.
func (o operator) isolateWithLongerTimeout() {
	w := o.w
	primary, _ := o.pair()
	if primary == nil {
		return
	}
	w.run(2 * w.p.T) // a running change of the voters could inherit the long lease that the primary grants itself
	primary.setTimeout(4 * w.p.T)
	o.requireSteady(2*w.p.T, w.primaries())
	o.cut(func(x, _ *proc) bool { return x == primary })
	w.run(2 * w.p.T)
	w.requireAvailable(w.p.T, false)
	primary.setTimeout(w.p.T)
	o.heal()
}

// crashKeepingData kills a primary whose files are whole, and restarts it after its replicas have had time to stand.
func (o operator) crashKeepingData(p *proc, meanwhile func()) {
	p.settled = o.w.p.Strict
	p.crash(keepAll, 0, false)
	meanwhile()
	o.w.run(3 * o.w.p.T)
	p.start(true)
}

// outliveReplica cuts a replica off for longer than its validity. Then the primary crashes and the network heals.
func (o operator) outliveReplica() {
	w := o.w
	primary, replica := o.pair()
	if primary == nil {
		return
	}
	o.cut(func(x, _ *proc) bool { return x == replica })
	w.run(w.p.MaxDataAge + 3*w.p.T)
	o.crashKeepingData(primary, func() {
		w.partitioned = 0
		w.net.heal()
	})
	o.heal()
}

// crashInFullSync crashes a primary while a replica that has fallen behind receives a full copy.
func (o operator) crashInFullSync() {
	w := o.w
	primary, replica := o.pair()
	if primary == nil {
		return
	}
	replica.data.slowSync = 2 * w.p.T
	replica.data.unlink()
	w.run(w.p.T)
	o.crashKeepingData(primary, func() {})
}

// moveReplica attaches a replica to a shard that has lost its own, and whose primary crashes before the replica has its data.
func (o operator) moveReplica() {
	w := o.w
	primary, replica := o.pair()
	target := o.choose(func(p *proc) bool { return p.serves() && p != primary })
	if primary == nil || target == nil {
		return
	}
	for _, q := range w.replicasOf(target) {
		o.kill(q)
	}
	replica.data.hang(w.now + 2*sampleEvery) // the old link is reported after the machine has changed shards
	o.call(replica, core.Admin{Kind: core.AdminReplicate, Node: target.id.String()})
	w.run(sampleEvery)
	o.crashKeepingData(target, func() { w.run(w.p.ColdGrace) })
}

// splitVoterChange moves the votes to the replicas, and cuts these off from the primaries when they are installed.
func (o operator) splitVoterChange() {
	w := o.w
	if _, replica := o.pair(); replica != nil {
		primaries, order := w.primaries(), core.Admin{Kind: core.AdminVoters, Voters: []bus.NodeID{replica.id}}
		w.tap = func(m *bus.Msg) {
			if b, ok := m.Body.(*bus.Install); ok && (b.Weighted == nil || b.Weighted.Pinned) { // not an automatic change that is under way
				w.tap = nil
				o.cut(func(x, y *proc) bool { return slices.Contains(primaries, x) && !slices.Contains(primaries, y) })
			}
		}
		o.call(replica, order)
		w.run(3 * w.p.T)
		o.heal()
		o.call(replica, core.Admin{Kind: core.AdminAutoVoters})
		w.requireAvailable(3*w.p.T, false)
	}
}
