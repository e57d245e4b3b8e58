package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// checker watches the whole world from outside. Numbers in comments are those of the invariants in doc.go.
type checker struct {
	w *World

	decided map[recKey]bus.Rec
	setAt   map[verKey]core.Mono // when each voter set was decided
	cloned  cloneRecords
	newest  map[bus.ShardID]bus.Rec   // decided
	raised  map[bus.ShardID][]bus.Rec // proposed, newer than newest
	sets    map[verKey]voterSet       // decided voter sets
	topSet  map[bus.ClusterID]uint64
	first   bus.ClusterID     // whose first set there is, in a world of one cluster
	maps    map[verKey]string // decided slot maps, as saved
	topMap  map[bus.ClusterID]uint64
	owner   []bus.ShardID // by key, of the newest map
	shards  []bus.ShardID // that own slots in it

	regs      map[bus.NodeID]map[bus.ShardID]bus.Register // what each voter has spoken from
	installed map[bus.NodeID]uint64
	lives     map[bus.Member]dataLife
	forgotten map[bus.NodeID]core.Mono
	metAt     core.Mono

	served map[bus.ShardID]served // last executed command of a shard
	slotBy []slotServed           // by key
	last   map[bus.ShardID]*write // the newest write of each shard that owns slots
	sure   []uint64               // by key: newest write that an answer of strict mode has told
	moves  []int                  // by key: how often it has gone to another shard
	seized slot.Set               // an operator has assigned these without a migration
	taken  bool                   // a TAKEOVER was ordered: it may lose data
	era    uint64                 // the newest: what is done in others is void

	handoffs map[int]handoff           // by key
	lostAt   map[bus.ShardID]core.Mono // when a shard last gave up a committed write
	moved    map[bus.ShardID]slotMove
	floors   map[bus.ShardID]bus.Position // of the last lease request that a voter received
	renewals map[bus.ShardID]bus.Marker   // the newest marker in any lease request, even one without a floor

	regrouped map[bus.ShardID]core.Mono // when a move of a key group last added a key to a shard, or deleted one from it

	rounds map[round]*ballotBox // votes that candidates have been given

	codec *bus.Codec
	light bool // at scale: only what is cheap
}

type recKey struct {
	shard      bus.ShardID
	epoch, seq uint64
}
type verKey struct {
	cluster bus.ClusterID
	ver     uint64
}
type round struct {
	proc, life int // the next life may stand with the same epoch, for another reason
	epoch      uint64
}

// ballotBox is what a candidate can know when it proposes.
type ballotBox struct {
	silence bool
	own     *bus.Rec // the candidate's register when it voted for itself, which takes no message
	from    []bus.NodeID
	recs    []bus.Rec
}

type dataLife struct{ proc, life int }
type served struct {
	epoch uint64
	proc  int
	life  int
}
type slotServed struct {
	ver   uint64
	shard bus.ShardID
}

// ledger is a process's notes for the checker and the stream.
type ledger struct {
	pinged core.Mono
}

func (c *checker) init(w *World) {
	*c = checker{w: w, setAt: map[verKey]core.Mono{}, cloned: cloneRecords{holders: map[recKey][]*proc{}}, decided: map[recKey]bus.Rec{}, newest: map[bus.ShardID]bus.Rec{}, raised: map[bus.ShardID][]bus.Rec{},
		sets: map[verKey]voterSet{}, topSet: map[bus.ClusterID]uint64{}, maps: map[verKey]string{}, topMap: map[bus.ClusterID]uint64{},
		regs: map[bus.NodeID]map[bus.ShardID]bus.Register{}, installed: map[bus.NodeID]uint64{}, lives: map[bus.Member]dataLife{},
		forgotten: map[bus.NodeID]core.Mono{}, served: map[bus.ShardID]served{}, rounds: map[round]*ballotBox{}, codec: bus.NewCodec()}
	c.owner, c.slotBy = make([]bus.ShardID, w.p.Keys), make([]slotServed, w.p.Keys)
	c.last, c.sure = map[bus.ShardID]*write{}, make([]uint64, w.p.Keys)
	c.moves, c.regrouped = make([]int, w.p.Keys), map[bus.ShardID]core.Mono{}
	c.floors, c.renewals = map[bus.ShardID]bus.Position{}, map[bus.ShardID]bus.Marker{}
	c.handoffs, c.lostAt, c.moved = map[int]handoff{}, map[bus.ShardID]core.Mono{}, map[bus.ShardID]slotMove{}
}

// stepped looks at one step before anything of it is performed.
func (c *checker) stepped(p *proc, in *core.Input, e *core.Effects) {
	w := c.w
	if c.light {
		if e.View != nil || len(e.Events) > 0 {
			p.insp = p.m.Inspect()
			c.events(p, e)
		}
		return
	}
	if err := p.m.Check(); err != nil {
		w.violated("local invariant", "%s: %v", p, err)
		return
	}
	if w.p.maxSends() < len(e.Send) { // 18
		w.violated("too many messages", "%s sends %d messages in one step", p, len(e.Send))
	}
	old := p.insp
	changed := e.Save != nil || e.View != nil || len(e.Events) > 0
	if changed {
		p.insp = p.m.Inspect()
		p.looked = true
	}
	if old.Self == p.insp.Self {
		c.voterStep(p, &old, e, changed)
	}
	if in.Kind == core.InMsg {
		c.received(p, in)
		if v, ok := in.Msg.Body.(*bus.VoteAck); ok && in.Msg.VoterVer == old.VoterVer {
			if box := c.rounds[round{p.i, p.life, v.Epoch}]; box != nil && !w.idIn(box.from, in.From) {
				box.from, box.recs = append(box.from, in.From), append(box.recs, v.Rec)
			}
		}
	}
	for _, ev := range e.Events {
		if ev.Kind == core.EvElectionStarted { // an epoch may be tried twice: only the last round's votes count
			c.rounds[round{p.i, p.life, ev.Epoch}] = &ballotBox{silence: ev.Reason == bus.VoteSilence}
		}
		if box := c.rounds[round{p.i, p.life, ev.Epoch}]; box != nil && ev.Kind == core.EvVoteGranted && ev.Node == p.id {
			box.own = &bus.Rec{}
			if i := slices.IndexFunc(old.Regs, func(r bus.Register) bool { return r.Shard == p.insp.Shard }); i >= 0 {
				*box.own = old.Regs[i].Rec
			}
		}
	}
	c.events(p, e)
	for i := range e.Send {
		if b, ok := e.Send[i].Msg.Body.(*bus.Accept); ok {
			c.judge(p, &b.Rec)
			c.proposed(&b.Rec)
			c.based(p, &b.Rec)
		}
	}
	if !changed {
		return
	}
	if in.Kind == core.InMsg && old.VoterVer > 0 && in.Msg.VoterVer > 0 && in.Msg.Cluster != old.Cluster && in.Msg.Cluster != p.insp.Cluster &&
		e.Save != nil { // 17
		for _, r := range e.Save.Records {
			if r.Key == "self" {
				if ep := selfEpoch(r.Value); ep > p.epoch && ep == in.Msg.Epoch {
					w.violated("foreign message", "%s of cluster %s took epoch %d from a node of cluster %s", p, old.Cluster, ep, in.Msg.Cluster)
				}
			}
		}
	}
}

func selfEpoch(v string) (e uint64) {
	if i := strings.Index(v, " epoch="); i >= 0 {
		fmt.Sscanf(v[i:], " epoch=%d", &e)
	}
	return e
}

func (c *checker) events(p *proc, e *core.Effects) {
	w := c.w
	for _, ev := range e.Events {
		if w.traced {
			w.log("%s %s node=%s epoch=%d %s", p, ev.Kind, w.name(ev.Node), ev.Epoch, ev.Text)
		}
		switch ev.Kind {
		case core.EvElectionStarted:
			p.round = candidacy{epoch: ev.Epoch, reason: ev.Reason}
		case core.EvElectionWon:
			w.counts.Elections++
			if !c.light {
				c.won(p, ev)
			}
		case core.EvHandover:
			w.counts.Handovers++
		}
	}
}

// voterStep: R8 and R11 at one voter.
func (c *checker) voterStep(p *proc, old *core.Inspect, e *core.Effects, changed bool) {
	w := c.w
	if old.Frozen && p.insp.Frozen && old.Installed == p.insp.Installed && old.SlotReg.Promised == p.insp.SlotReg.Promised {
		for i := range e.Send {
			answers := false
			switch b := e.Send[i].Msg.Body.(type) {
			case *bus.VoteAck, *bus.AcceptAck, *bus.SlotPromise:
				answers = true
			case *bus.SlotAccepted:
				answers = b.Ballot.By != p.id // else it tells of its own proposal
			}
			if answers {
				w.violated("frozen voter spoke", "%s answers %s %+v while its version of the set is being replaced", p, e.Send[i].Msg.Kind(), e.Send[i].Msg.Body)
			}
		}
	}
	if !changed {
		return
	}
	rebuilt := slices.ContainsFunc(e.Events, func(ev core.Event) bool { return ev.Kind == core.EvVoterSet && ev.Node == p.id })
	if rebuilt && p.insp.IsVoter && old.VoterVer == p.insp.VoterVer {
		c.recalled(p)
	}
	j := 0
	for i := range p.insp.Regs {
		g := &p.insp.Regs[i]
		for j < len(old.Regs) && old.Regs[j].Shard.Less(g.Shard) {
			j++
		}
		if j == len(old.Regs) || old.Regs[j].Shard != g.Shard {
			continue
		}
		o := &old.Regs[j]
		if g.Rec.Newer(&o.Rec) && g.Rec.Epoch < o.Promised && c.installed[p.id] == old.VoterVer && p.insp.VoterVer == old.VoterVer {
			w.violated("accepted below a promise", "%s accepts %s of shard %s after it promised epoch %d", p, at(&g.Rec), g.Shard.Short(), o.Promised)
		}
	}
}

// recalled: a voter that had forgotten its promises begins anew with what was decided. No other node knows of more.
func (c *checker) recalled(p *proc) {
	for _, q := range c.w.joined() {
		if q == p || q == p.twin || q.id == p.id {
			continue
		}
		r, have := q.insp.Rec, bus.Rec{}
		for i := range p.insp.Regs {
			if p.insp.Regs[i].Shard == r.Shard {
				have = p.insp.Regs[i].Rec
			}
		}
		if r.Newer(&have) || q.insp.VoterVer > p.insp.VoterVer || q.insp.SlotVer > p.insp.SlotReg.Ver {
			c.w.violated("begun with less", "%s begins anew as a voter with voters %d, map %d, record %s; %s knows voters %d, map %d, record %s", p,
				p.insp.VoterVer, p.insp.SlotReg.Ver, at(&have), q, q.insp.VoterVer, q.insp.SlotVer, at(&r))
		}
	}
}

func at(r *bus.Rec) string { return fmt.Sprintf("%d.%d", r.Epoch, r.Seq) }

// proposed notes a record that may be chosen from now on without anyone knowing.
func (c *checker) proposed(r *bus.Rec) {
	top := c.newest[r.Shard]
	if c.void(r.VoterVer) || !r.Newer(&top) && !top.IsZero() {
		return
	}
	for i := range c.raised[r.Shard] {
		if o := &c.raised[r.Shard][i]; o.Epoch == r.Epoch && o.Seq == r.Seq {
			if o.VoterVer == 1 && o.Primary.ID == r.Primary.ID && (top.IsZero() || top.Primary == r.Primary) {
				*o = *r // of a first set that nobody has heard of: its founder died before it was durable
			} else if o.Primary != r.Primary {
				c.w.violated("two proposers in one epoch", "shard %s epoch %d: %s and %s", r.Shard.Short(), r.Epoch, c.w.name(o.Primary.ID), c.w.name(r.Primary.ID))
			}
			return
		}
	}
	c.raised[r.Shard] = append(c.raised[r.Shard], *r)
}

// based: R4 and R5, a winner builds on the highest record that its voters hold, unless too few
// can hold it for it to have been chosen.
func (c *checker) based(p *proc, r *bus.Rec) {
	k := round{p.i, p.life, r.Epoch}
	box := c.rounds[k]
	if r.Seq != 0 || box == nil || r.Primary.ID != p.insp.Self || c.void(r.VoterVer) {
		return
	}
	delete(c.rounds, k)
	c.cloned.proposed(p, box)
	if !box.silence { // others may keep the old primary in, or need no base
		return
	}
	set := p.voterSet()
	if box.own != nil {
		box.from, box.recs = append(box.from, p.id), append(box.recs, *box.own)
	}
	var top bus.Rec
	for i := range box.recs {
		if box.recs[i].Newer(&top) && box.recs[i].Epoch < r.Epoch {
			top = box.recs[i]
		}
	}
	mayHold := func(id bus.NodeID) bool { i := slices.Index(box.from, id); return i < 0 || !top.Newer(&box.recs[i]) }
	if top.IsZero() || !set.quorum(mayHold) {
		return // it may be passed over
	}
	want := map[bus.Member]bool{r.Primary: true} // asked, not iterated
	for _, x := range top.ISR {
		if x != top.Primary && x.ID != p.insp.Self {
			want[x] = true
		}
	}
	ok := true // the set keeps only the members that have reported, so it may be smaller
	for _, x := range r.ISR {
		ok = ok && want[x]
	}
	if !ok {
		c.w.violated("not based on the highest record", "%s proposes %s of shard %s with %v; its voters hold %s with %v", p, at(r), r.Shard.Short(), c.members(r), at(&top), c.members(&top))
	}
}

// holder is the process that is, or can come back as, member x.
func (c *checker) holder(x bus.Member) *proc {
	q := c.w.byID(x.ID)
	if q == nil || q.insp.Inc != x.Inc || !q.up && q.kept != keepAll {
		return nil
	}
	return q
}

// bases returns the records below an epoch that are decided or may be.
func (c *checker) bases(shard bus.ShardID, below uint64) []bus.Rec {
	all := append(slices.Clone(c.raised[shard]), c.newest[shard])
	return slices.DeleteFunc(all, func(r bus.Rec) bool { return r.IsZero() || r.Epoch >= below })
}

// saved looks at records that are durable now: decided values, whoever has learned them.
func (c *checker) saved(p *proc, s *core.Save) {
	if c.light || p.clone {
		return
	}
	w := c.w
	for _, r := range s.Records {
		kind, _, _ := strings.Cut(r.Key, ".")
		switch kind {
		case "rec":
			if t, ok := c.unpack(r.Value).(*bus.Table); ok {
				for i := range t.Recs {
					c.record(p, &t.Recs[i])
				}
			}
		case "voters":
			if v, ok := c.unpack(r.Value).(*bus.VoterSet); ok && v.Ver > 0 {
				c.voters(p, v)
			}
		case "slots":
			if v, ok := c.unpack(r.Value).(*bus.SlotMap); ok {
				c.slots(p, r.Value, v)
			}
		case "voter":
			var ver uint64
			fmt.Sscanf(r.Value, "ver=%d", &ver)
			c.installed[p.id] = ver
			if ver == 0 {
				delete(c.regs, p.id)
			}
		case "self":
			p.epoch = max(p.epoch, selfEpoch(r.Value))
		}
		if w.bad != nil {
			return
		}
	}
	if p.insp.IsVoter {
		c.remember(p) // it is on disk, whether or not this life will speak of it
	}
	if s.All { // a start, or a reset: 15
		me := bus.NewMember(p.insp.Self, p.insp.Inc)
		l := dataLife{p.i, p.dataLife}
		if old, ok := c.lives[me]; ok && old != l && p.insp.VoterVer > 0 {
			w.violated("incarnation reused", "%s inc %d names another life of its data", p, me.Inc)
		}
		c.lives[me] = l
	}
}

func (c *checker) unpack(s string) bus.Body {
	m, err := topology.Unpack(c.codec, s)
	if err != nil {
		return nil
	}
	return m.Body
}

// record: 1, 7.
func (c *checker) record(p *proc, r *bus.Rec) {
	w := c.w
	if c.void(r.VoterVer) {
		return
	}
	if len(r.ISR) == 0 || !r.Has(r.Primary) {
		w.violated("set without its primary", "%s of shard %s", at(r), r.Shard.Short())
	}
	k := recKey{r.Shard, r.Epoch, r.Seq}
	defer c.cloned.note(p, k)
	if old, ok := c.decided[k]; ok {
		if !sameRec(&old, r) && !c.cloned.excuses(p, k, &old, r) {
			w.violated("record decided twice", "shard %s %s: primary %s set %v, and at %s primary %s set %v", r.Shard.Short(), at(r),
				w.name(old.Primary.ID), c.members(&old), p, w.name(r.Primary.ID), c.members(r))
		}
		return
	}
	c.decided[k] = *r
	if first, ok := c.decided[recKey{r.Shard, r.Epoch, 0}]; ok && first.Primary != r.Primary {
		w.violated("two primaries in one epoch", "shard %s %s: %s and %s", r.Shard.Short(), at(r), w.name(first.Primary.ID), w.name(r.Primary.ID))
	}
	top := c.newest[r.Shard]
	if r.Newer(&top) || top.IsZero() {
		c.newest[r.Shard] = *r
		kept := c.raised[r.Shard][:0]
		for _, x := range c.raised[r.Shard] {
			if x.Newer(r) {
				kept = append(kept, x)
			}
		}
		c.raised[r.Shard] = kept
	}
}

func (c *checker) members(r *bus.Rec) (s []string) {
	for _, x := range r.ISR {
		s = append(s, fmt.Sprintf("%s/%d", c.w.name(x.ID), x.Inc))
	}
	return s
}

func sameRec(a, b *bus.Rec) bool {
	if a.Primary != b.Primary || len(a.ISR) != len(b.ISR) || a.Forced != b.Forced {
		return false
	}
	for i := range a.ISR {
		if a.ISR[i] != b.ISR[i] {
			return false
		}
	}
	return true
}

// voters: one set a version.
func (c *checker) voters(p *proc, v *bus.VoterSet) {
	w := c.w
	k := verKey{p.insp.Cluster, v.Ver}
	set := voterSetOf(v)
	if old, ok := c.sets[k]; ok {
		if !slices.Equal(old.ids, set.ids) || !slices.Equal(old.weights, set.weights) {
			w.violated("voter set decided twice", "version %d: %d and %d members", v.Ver, len(old.ids), len(set.ids))
		}
		return
	}
	if v.Ver == 1 && !w.plan.Foreign {
		if c.first != 0 && c.first != k.cluster {
			w.violated("two first voter sets", "%s knows one of cluster %s, there is one of %s", p, k.cluster, c.first)
		}
		c.first = k.cluster
	}
	c.sets[k], c.setAt[k] = set, w.now
	c.topSet[k.cluster] = max(c.topSet[k.cluster], v.Ver)
	if core.Era(v.Ver) > c.era {
		c.begin(core.Era(v.Ver))
	}
}

// begin starts an era: only what is decided and written in it counts from now on.
func (c *checker) begin(era uint64) {
	c.era = era
	clear(c.decided)
	clear(c.newest)
	clear(c.raised)
	clear(c.rounds)
	clear(c.regs)
	clear(c.served)
	clear(c.slotBy)
	clear(c.last)
	for _, p := range c.w.procs {
		p.keepsFor = 0
	}
	clear(c.sure)
}

// void: ver is of a voter set of another era than the newest.
func (c *checker) void(ver uint64) bool { return core.Era(ver) != c.era }

// slots: 11, one map a version.
func (c *checker) slots(p *proc, text string, v *bus.SlotMap) {
	k := verKey{p.insp.Cluster, v.Ver}
	if old, ok := c.maps[k]; ok {
		if old != text {
			c.w.violated("slot map decided twice", "version %d, the second one at %s", v.Ver, p)
		}
		return
	}
	c.maps[k] = text
	if v.Ver <= c.topMap[k.cluster] || p.foreign() {
		return
	}
	previous := c.topMap[k.cluster]
	c.topMap[k.cluster] = v.Ver
	c.shards = nil
	for i := range v.Spans {
		span := &v.Spans[i]
		c.shards = append(c.shards, span.Shard)
		if !slices.Equal(span.Slots, c.moved[span.Shard].slots) {
			c.moved[span.Shard] = slotMove{c.w.now, slices.Clone(span.Slots)}
		}
	}
	maps.DeleteFunc(c.last, func(s bus.ShardID, _ *write) bool { return !slices.Contains(c.shards, s) })
	for key := range c.owner {
		s := c.w.slotOf(key)
		var to bus.ShardID
		for i := range v.Spans {
			for j := 0; j+1 < len(v.Spans[i].Slots); j += 2 {
				if v.Spans[i].Slots[j] <= s && s <= v.Spans[i].Slots[j+1] {
					to = v.Spans[i].Shard
				}
			}
		}
		if to != c.owner[key] {
			c.changeOwner(key, to, previous)
		}
	}
}

func (c *checker) movedKey(key int) {
	c.sure[key] = 0
	c.moves[key]++
}

// told: an answer of strict mode has left, to a call that was executed under a version of the voter set. What it says is true for good (3.8, I3), unless the key has moved since it was given.
func (c *checker) told(p *proc, shard bus.ShardID, voters uint64, key int, val uint64, moves int) {
	top := c.newest[shard]
	lost := c.taken && top.Forced && top.Primary.ID != p.id || c.void(voters) // the operator has given up what p still tells
	lost = lost || c.takeoverProposed(shard, p, key, val)
	if c.owner[key] == shard && !p.foreign() && !lost && c.moves[key] == moves {
		c.sure[key] = max(c.sure[key], val)
	}
}

// performed: the durable state and the lease of a step are in force. 2, 6, and what a majority
// must remember.
func (c *checker) performed(p *proc) {
	w := c.w
	if c.light {
		return
	}
	if p.twin != nil {
		c.twins(p, p.twin)
	}
	if p.insp.VoterVer > 0 && p.insp.Leading && p.local() < p.lease {
		for _, q := range w.procs {
			if q != p && core.Era(q.insp.VoterVer) == core.Era(p.insp.VoterVer) && q.up && q.insp.Leading && q.insp.VoterVer > 0 && q.insp.Shard == p.insp.Shard && q.insp.Cluster == p.insp.Cluster && q.local() < q.lease {
				w.violated("two leased primaries", "shard %s: %s epoch %d, %s epoch %d", p.insp.Shard.Short(), p, p.insp.Rec.Epoch, q, q.insp.Rec.Epoch)
			}
		}
	}
	if !p.looked || p.unsaved != 0 || p.clone {
		return
	}
	p.looked = false
	if p.insp.IsVoter {
		c.remember(p)
	}
	c.remembered(p)
}

// twins: two processes of one name serve both for no longer than the older one's lease lasts and the
// news of the newer one takes, all in all.
func (c *checker) twins(a, b *proc) {
	w := c.w
	both := a.serves() && b.serves()
	for _, q := range w.procs {
		both = both && (!w.alone || c.calm(q, w.p.T)) // a voter that is alone and hears nobody goes on
	}
	if both && w.bothAt > 0 {
		w.both += w.now - w.bothAt
	}
	w.bothAt = w.now * core.Mono(b2i(both))
	limit := w.p.T + w.p.T/2
	if len(a.insp.Voters) == 1 { // it needs nobody, and hears of the newer one when it has got through to somebody
		limit += w.p.handshake() + w.p.Redial
	}
	if w.both > limit {
		w.violated("twins serve", "%s and %s have both served for %d ms", a, b, w.both/ms)
	}
}

// remember compares a voter's registers with what it has said or saved before.
func (c *checker) remember(p *proc) {
	w := c.w
	if c.void(p.insp.VoterVer) {
		return
	}
	mem := c.regs[p.id]
	if mem == nil {
		mem = map[bus.ShardID]bus.Register{}
		c.regs[p.id] = mem
	}
	for i := range p.insp.Regs {
		g := &p.insp.Regs[i]
		if old, ok := mem[g.Shard]; ok && (g.Promised < old.Promised || old.Rec.Newer(&g.Rec)) {
			w.violated("register went back", "%s shard %s: promise %d after %d, record %s after %s", p, g.Shard.Short(), g.Promised, old.Promised, at(&g.Rec), at(&old.Rec))
		}
		if old := mem[g.Shard]; g.Rec.Newer(&old.Rec) {
			c.proposed(&g.Rec) // by the voter itself perhaps, which sends itself no messages
		}
		mem[g.Shard] = *g
	}
}

// remembered: no majority of a decided set can lack a decided record (I2).
func (c *checker) remembered(p *proc) {
	ver := c.topSet[p.insp.Cluster]
	set := c.sets[verKey{p.insp.Cluster, ver}]
	if len(set.ids) == 0 {
		return
	}
	r := c.newest[p.insp.Shard]
	if r.IsZero() || p.insp.Rec.Shard != r.Shard || p.insp.VoterVer != ver {
		return
	}
	if set.quorum(func(id bus.NodeID) bool { g := c.regs[id][r.Shard]; return c.installed[id] == ver && r.Newer(&g.Rec) }) {
		c.w.violated("decided record forgotten", "shard %s: a quorum of version %d lacks %s", r.Shard.Short(), ver, at(&r))
	}
}

// executing: a data path is about to run a command.
func (c *checker) executing(p *proc, key int, asking bool) {
	w, v := c.w, p.view
	if v.VoterVer == 0 || c.void(v.VoterVer) || p.foreign() || c.light {
		return
	}
	last, any := c.served[v.Shard]
	if v.Rec.Epoch < last.epoch {
		w.violated("executed after a successor", "%s executes in epoch %d of shard %s, n%d did in epoch %d before", p, v.Rec.Epoch, v.Shard.Short(), last.proc, last.epoch)
	}
	if any && v.Rec.Epoch == last.epoch && last.proc != p.i {
		w.violated("two executors in one epoch", "%s and n%d in epoch %d of shard %s", p, last.proc, last.epoch, v.Shard.Short())
	}
	c.served[v.Shard] = served{v.Rec.Epoch, p.i, p.life}
	if asking {
		return
	}
	if k := w.foreigner(); k != nil && k.view != nil && k.view.Cluster == v.Cluster {
		return // it has strayed into the other cluster, which has its own map
	}
	if s := &c.slotBy[key]; s.ver == v.SlotVer && s.shard != v.Shard && !s.shard.IsZero() { // 11
		w.violated("slot served by two shards", "slot %d in version %d of the map", w.slotOf(key), v.SlotVer)
	}
	c.slotBy[key] = slotServed{v.SlotVer, v.Shard}
	c.notHandedOff(p, key)
	if p.data.kv[key] < c.sure[key] && c.owner[key] == v.Shard { // 4, 10
		w.violated("told write lost", "%s serves key %d from write %d; clients know of write %d", p, key, p.data.kv[key], c.sure[key])
	}
	c.serving(p)
}

// calm: nothing has gone wrong at p for d.
func (c *checker) calm(p *proc, d core.Mono) bool {
	return p.running() && c.w.now-max(p.touched, p.data.loaded) > d && p.slow <= c.w.now && p.disk.slow <= c.w.now && p.busy <= c.w.now &&
		!p.diskHangs()
}

func (c *checker) calmVoters(p *proc, d core.Mono) bool {
	return p.voterSet().quorum(func(id bus.NodeID) bool { q := c.w.byID(id); return q != nil && c.calm(q, d) })
}

func (p *Params) quiet() bool {
	return p.LossPct == 0 && p.SlowPct == 0 && p.Bandwidth == 0 && !p.Reorder
}

// won judges an election at the moment its winner knows of it.
func (c *checker) won(p *proc, ev core.Event) {
	w := c.w
	rec := p.insp.Rec
	if rec.Primary.ID != p.insp.Self || p.insp.VoterVer == 0 || c.void(p.insp.VoterVer) || p.foreign() {
		return
	}
	why := ev.Reason
	base := c.newest[rec.Shard]
	if base.IsZero() || base.Epoch >= rec.Epoch {
		return
	}
	me := bus.NewMember(p.insp.Self, p.insp.Inc)
	if !rec.Forced && why != bus.VoteNewShard { // R4
		if !slices.ContainsFunc(c.bases(rec.Shard, rec.Epoch), func(r bus.Rec) bool { return r.Has(me) }) && !c.electedByStaleTwin(p, &base, &rec) {
			w.violated("winner was not in the set", "%s inc %d wins epoch %d of shard %s (%s); the set of %s was %v", p, me.Inc, rec.Epoch, rec.Shard.Short(), why, at(&base), c.members(&base))
		}
	}
	c.judge(p, &rec) // a lone voter sends no proposal
	old, calm := c.holder(base.Primary), 3*w.p.T
	switch {
	case why == bus.VoteTakeover:
		c.giveUp(rec.Shard, &p.data)
		// The primary can acknowledge a write between the proposal, which has given it up, and the win.
		if slices.ContainsFunc(p.data.lacks(c.last[rec.Shard]), func(x *write) bool { return x.committed }) {
			c.retract(rec.Shard, &p.data)
		}
		for _, q := range w.replicasOf(p) {
			q.keepsFor = 0
		}
	case old == nil || old == p:
	case why == bus.VoteHandover:
		old.keepsFor = rec.Epoch
	case why == bus.VoteSilence && w.p.quiet() && old.serves() && c.calm(old, calm) && c.calmVoters(p, calm) && c.calm(p, calm): // 19
		w.violated("needless election", "%s wins epoch %d of shard %s while %s serves undisturbed", p, rec.Epoch, rec.Shard.Short(), old)
	}
	p.keepsFor = 0
}

// reset: a node forgets its promises by an operator's order; core keeps it out of old sets.
func (c *checker) reset(p *proc) {
	delete(c.regs, p.id)
	c.installed[p.id] = 0
}

// forget: id was forgotten by an operator.
func (c *checker) forget(id bus.NodeID) {
	if c.w.now-c.metAt > 2*max(c.w.p.T, core.Second) { // else a MEET under way may still bring it back
		c.forgotten[id] = c.w.now
	}
}

// met lifts every ban as far as the checker is concerned: a MEET may bring anyone back.
func (c *checker) met() {
	clear(c.forgotten)
	c.metAt = c.w.now
}

// viewed: S33, a forgotten node does not come back by gossip within a minute, by whatever clock.
func (c *checker) viewed(p *proc, v *topology.View) {
	if len(c.forgotten) == 0 || c.light {
		return
	}
	for i := range v.Nodes {
		id := v.Nodes[i].ID
		t, ok := c.forgotten[id]
		if ok && c.w.now-t < 59*core.Second && p.missed[id] >= t && p.missed[id] > 0 {
			c.w.violated("forgotten node came back", "%s knows %s again", p, id.Short())
		}
	}
	for id, t := range c.forgotten { // each entry is set alone: order does not matter
		if p.started >= t {
			continue // it may have been down when the ban was gossiped
		}
		if _, ok := v.Find(id); !ok && id != p.id {
			if p.missed == nil {
				p.missed = map[bus.NodeID]core.Mono{}
			}
			p.missed[id] = c.w.now
		}
	}
}

func (p *Params) maxSends() int { return 4096 }
