package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
)

// feed models a replication connection. It carries journal entries in order, and acknowledgements back.
type feed struct {
	id     int64
	x, y   *proc // replica, primary
	lx, ly int   // their lives
	up     bool  // streaming; false during a full sync
	dead   bool
	sent   int64     // the offset that the primary has sent
	last   core.Mono // when the last batch arrives
	heard  core.Mono

	received   []op   // entries that wait for inheriting, or for a slow read
	inheriting uint64 // the token of an AdminInheritMarks that has no reply yet, or 0

	acked    int64  // the offset that the primary knows to be applied
	promised int64  // the highest progress.Intake.Promised that the primary knows
	ackLost  bool   // the replica must repeat its acknowledgement
	ackedAs  uint64 // its incarnation in the last one
}

// feeds yields the open connections from this process to its replicas.
func (d *dataset) feeds(yield func(*feed) bool) {
	for _, q := range d.p.w.procs {
		if l := q.data.link; l != nil && !l.dead && l.y == d.p && l.ly == d.p.life && !yield(l) {
			return
		}
	}
}

func (l *feed) primaryAlive() bool { return l.y.up && l.y.life == l.ly }

func (l *feed) close() {
	l.dead = true
	if s := l.y.srv; l.primaryAlive() {
		s.commits.RemoveReplica(l.id)
		s.advance()
	}
}

func (d *dataset) dropReplicas() {
	for l := range d.feeds {
		l.close()
	}
}

func (d *dataset) closeLink() {
	if l := d.link; l != nil {
		d.link = nil
		l.close()
	}
}

// unlink closes the link to the primary and abandons its full sync.
func (d *dataset) unlink() {
	d.closeLink()
	d.setLoading(false)
}

func (d *dataset) setLoading(on bool) {
	if d.loading != on {
		d.loading = on
		d.p.srv.step(shard.Load{Kind: shard.LoadSync, On: on})
	}
}

// run drives the link to the primary for one process.
func (d *dataset) run(runNumber int) {
	w := d.p.w
	w.at(d.p.r.in(w.p.ReplEvery/2, w.p.ReplEvery), func() {
		if !d.p.up || d.p.life != runNumber {
			return
		}
		if d.answers() {
			d.stepSlowRead()
		}
		if d.answers() && d.relaying && d.upstream.IP != "" {
			d.pull()
		}
		d.run(runNumber)
	})
}

// pull connects to the primary, times the link out, or moves data over it.
func (d *dataset) pull() {
	w := d.p.w
	if l := d.link; l != nil {
		timedOut := w.now-l.heard > w.p.ReplTimeout
		switch {
		case !l.dead && !timedOut && l.primaryAlive() && !l.y.data.relaying:
			d.pump(l)
		case l.dead || timedOut || w.net.passes(l.y, l.x) && l.y.data.answers():
			d.unlink()
			d.p.poke()
		}
		return
	}
	if d.p.r.pct(80) || d.slowRead.until != 0 { // dials are less frequent than batches
		return
	}
	y := w.byIP(d.upstream.IP)
	if y == nil || y == d.p || !w.net.reach(d.p, y) || !y.data.answers() || !y.isPrimary() {
		return
	}
	if y.id == d.upstream.Primary && y.insp.Inc == d.upstream.PrimaryInc && y.view.Leading { // see repl.Engine.Expect
		d.connect(y)
	}
}

// connect models PSYNC: the sync is partial if the primary's backlog has the missing entries.
func (d *dataset) connect(y *proc) {
	w, p, s := d.p.w, d.p, &y.data
	if s.resumed {
		s.fork()
	}
	w.feeds++
	l := &feed{id: w.feeds, x: p, y: y, lx: p.life, ly: y.life, heard: w.now}
	d.link = l
	same := d.replid == s.replid && d.offset <= s.offset || d.replid == s.replid2 && d.offset <= s.second
	if same && d.offset >= s.base && !w.p.FullOnly && d.slowSync == 0 {
		w.counts.Partials++
		d.replid, d.replid2, d.second = s.replid, s.replid2, s.second
		d.synced, l.up, l.sent, d.unmarked = true, true, d.offset, 0
		d.ack(l)
		p.poke()
		return
	}
	w.counts.Fulls++
	if w.p.InPlace && p.cfg.Strict && !d.empty() {
		d.discard()
	} else {
		d.fullSync(l)
	}
}

// fullSync replaces the data with a snapshot, unless the connection ends first.
func (d *dataset) fullSync(l *feed) {
	w, p, s := d.p.w, d.p, &l.y.data
	snapshot, offset, id2, second := s.snapshot(), s.offset, s.replid2, s.second
	marks := l.y.srv.marksWritten
	took := max(p.r.in(w.p.FullMin, w.p.FullMax), d.slowSync)
	l.sent, l.heard = offset, w.now+took
	d.slowSync, p.syncedLife = 0, 0
	p.poke()
	w.at(took, func() {
		if l.dead || !p.up || p.life != l.lx || d.link != l {
			return
		}
		if !l.primaryAlive() || !w.net.passes(l.y, p) || s.relaying {
			d.unlink()
			return
		}
		d.awaitBase(l)
		if !p.up { // a trap has ended the process
			return
		}
		d.reset(snapshot.replid, offset)
		moving := d.inTransit() || snapshot.inTransit()
		d.copyOf(snapshot)
		if moving {
			p.srv.migrator.transitChanged()
		}
		p.srv.monitor.dataReplaced()
		p.srv.monitor.changed()
		d.replid2, d.second, d.changes = id2, second, d.changes+1
		d.synced, d.damaged, d.unpositioned = true, false, false
		l.up, l.heard = true, w.now
		if w.p.readers {
			l.inherit(marks)
		}
		p.srv.step(shard.Load{Kind: shard.LoadDamaged})
		p.srv.saveSoon()
		d.p.grew = w.now
		d.ack(l)
		p.poke()
	})
}

// awaitBase makes every other full sync under appendfsync always need a rewrite of the AOF. A strict replica gives up its
// membership first, and acknowledges nothing until the rewrite ends.
func (d *dataset) awaitBase(l *feed) {
	p := d.p
	if !p.w.p.FsyncAlways || p.w.p.persistence == memoryOnly || !d.baseless && l.id%2 == 0 {
		return
	}
	if !d.baseless && !d.damaged {
		p.saveNow()
	}
	if p.cfg.Strict && !p.w.p.ablateBase {
		p.admin(core.Admin{Kind: core.AdminDiscard})
	}
	d.baseless = p.up
}

// discard deletes a strict replica's data before a full sync in place, once the cluster no longer counts on it.
func (d *dataset) discard() {
	p := d.p
	d.closeLink()
	tok := p.admin(core.Admin{Kind: core.AdminDiscard})
	if !p.up { // a trap has ended the process
		return
	}
	d.setLoading(true)
	p.srv.after(p.w.p.T/50, func() {
		if r, ok := p.replies[tok]; ok && r.Err == "" && d.loading && d.link == nil {
			d.flush()
			d.reset(d.newReplID(), 0)
			p.srv.monitor.dataReplaced()
			p.dataLife++
		}
		d.setLoading(false)
	})
}

// pump sends the entries that the primary has appended since the last batch.
func (d *dataset) pump(l *feed) {
	w, s := d.p.w, &l.y.data
	if !l.up || !s.answers() || !w.net.passes(l.y, l.x) || !w.net.passes(l.x, l.y) || w.net.stall[l.y.i][l.x.i] > w.now {
		return
	}
	if s.replid != d.replid || l.sent < s.base {
		d.unlink()
		return
	}
	pings := s.p.view.Rec.IsZero() || s.p.view.Serving && s.p.local() < s.p.lease
	if pings && w.p.StreamPing > 0 && w.now-s.p.leads.pinged > w.p.StreamPing {
		s.p.leads.pinged = w.now
		s.append(op{key: -1})
	}
	if pings || l.sent < s.offset {
		l.heard = w.now
	}
	d.p.fedAt = w.now
	if l.ackLost || l.ackedAs != d.p.view.Incarnation {
		d.ack(l)
	}
	if l.sent == s.offset || d.trickle != 0 && w.now < l.last+d.trickle {
		return
	}
	ops := slices.Clone(s.log[l.sent-s.base:])
	if d.trickle != 0 {
		ops = ops[:1]
	}
	l.sent += int64(len(ops))
	l.last = max(l.last+1, w.now+w.net.lat[l.y.i][l.x.i]+w.net.r.in(0, w.p.Jitter)+w.net.retransmissions(l.y, l.x))
	d.arrive(l, ops, s.replid)
}

func (d *dataset) arrive(l *feed, ops []op, id bus.ReplID) {
	w := d.p.w
	w.at(l.last-w.now, func() {
		if l.dead || !d.p.up || d.p.life != l.lx || d.link != l || d.replid != id {
			return
		}
		if d.held() > w.now { // the batch waits in the socket
			l.last = max(l.last, d.held()) + 1
			d.arrive(l, ops, id)
			return
		}
		l.received = append(l.received, ops...)
		d.applyReceived(l)
	})
}

// applyReceived applies the stream up to the next marks of open slots, which the cluster machine must have before any later entry.
func (d *dataset) applyReceived(l *feed) {
	if d.slowRead.until != 0 {
		d.promiseReceived(l)
		return
	}
	for len(l.received) > 0 && l.inheriting == 0 {
		o := l.received[0]
		l.received = l.received[1:]
		d.apply(o)
		d.p.srv.monitor.changed()
		if o.marks != nil {
			l.inherit(o.marks)
		}
	}
	if d.p.up { // a trap may have ended the process
		d.p.grew = d.p.w.now
		d.ack(l)
	}
}

// ack reports the replica's offset to the primary's commit tracker.
func (d *dataset) ack(l *feed) {
	w := d.p.w
	offset, member := d.offset, bus.NewMember(d.p.id, d.p.view.Incarnation)
	promised := d.slowRead.intake.Promised()
	l.ackedAs = member.Inc
	l.ackLost = d.baseless && d.p.cfg.Strict && !w.p.ablateBase
	if l.ackLost {
		return
	}
	if l.primaryAlive() {
		l.y.srv.audit.applied(member, offset+int64(len(d.slowRead.queue)))
	}
	var arrive func()
	arrive = func() {
		switch held := l.y.data.held(); {
		case l.dead || !l.primaryAlive():
		case !w.net.passes(l.x, l.y):
			l.ackLost = true
		case held > w.now:
			w.at(held-w.now+1, arrive)
		default:
			l.acked, l.promised = max(l.acked, offset), max(l.promised, promised)
			l.y.srv.commits.SetReplica(commit.Replica{ID: l.id, Member: trackedMember(member), Applied: l.acked, Promised: l.promised})
			l.y.srv.advance()
		}
	}
	w.at(w.net.lat[l.x.i][l.y.i]+w.net.retransmissions(l.x, l.y), arrive)
}

func trackedMember(m bus.Member) commit.Member {
	return commit.Member{Node: string(m.ID[:]), Incarnation: m.Inc}
}
