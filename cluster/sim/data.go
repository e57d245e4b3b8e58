package sim

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// keepData says what a dead process leaves behind.
type keepData uint8

const (
	keepAll    keepData = iota // a log that was always fsynced, or a clean shutdown
	keepStale                  // its data files (files.go): no proof of completeness
	keepNone                   // a memory store
	keepNoFile                 // neither data nor state file: a new machine
)

func (k keepData) String() string {
	return [...]string{"all", "a stale copy", "nothing", "not even its name"}[k]
}

// op is one entry of a journal.
type op struct {
	key    int    // -1 for a PING, a marker or a unit
	val    uint64 // 0 deletes
	unit   *unitEntry
	marker *bus.ShardMarker
	marks  *topology.Marks // only with Params.readers
	write  *write          // nil for a PING or a marker

	mapVersion uint64 // of the primary, if the entry changes a transit state
}

// dataset models a node's keyspace and journal, and its link to a primary (link.go). It makes no decision about
// roles or replies; see server. It implements commit.Journal, with one offset per op.
type dataset struct {
	p        *proc
	kv       []uint64 // by key: the write it holds, 0 = absent; then the transit state of each key
	versions []uint64 // by key: counts its changes
	keys     int64
	units    txn.Ledger
	changes  int64
	last     *write // the write that produced these values

	generation int    // counts the flushes
	transitMap uint64 // topology.Transit.MapVersion

	marker    bus.ShardMarker
	ownMarker bool  // this term has appended marker
	unmarked  int64 // local entries after the marker of another term; see journal.Marker

	replid, replid2 bus.ReplID
	second, offset  int64
	log             []op // the backlog: the entries from base+1 to offset
	base            int64
	shift           int64 // total minus offset
	needed          int64 // the offset at the last Need
	lastWrite       int64 // journal.Stream.LastWrite
	relaying        bool
	resumed         bool // replid comes from the data files, so it must be forked before it is extended

	upstream core.RoleChange // the primary to follow while relaying
	link     *feed
	synced   bool
	loading  bool      // the data is being discarded for a full sync
	baseless bool      // under appendfsync always, the files hold the data from before a full sync until the next save ends
	slowSync core.Mono // if not 0, the next sync is a full one and takes so long
	trickle  core.Mono // if not 0, the link carries one entry in this time

	slowRead slowRead

	stuckSince, stuck core.Mono // the data path hangs during this interval
	loaded            core.Mono // the load at startup ends then
	damaged           bool      // the data files cannot be loaded, and no full sync has replaced them
	unpositioned      bool      // the damage also hides their position
}

func (d *dataset) Offset() int64              { return d.offset }
func (d *dataset) End() int64                 { return d.offset + d.shift }
func (d *dataset) NeededOffset() int64        { return d.needed }
func (d *dataset) TotalAt(offset int64) int64 { return offset + d.shift }

func (d *dataset) Need() int64 {
	d.needed = d.offset
	return d.End()
}

func (d *dataset) init(p *proc) {
	d.p = p
	d.kv, d.versions = make([]uint64, 2*p.w.p.Keys), make([]uint64, 2*p.w.p.Keys)
}

// copyOf takes another process's data as it lies on disk.
func (d *dataset) copyOf(o *dataset) {
	copy(d.kv, o.kv)
	d.transitMap = o.transitMap
	d.replaceUnits(o.units.Snapshot())
	d.keys, d.last, d.marker, d.unmarked = o.keys, o.last, o.marker, o.unmarked
	d.replid, d.replid2, d.second, d.offset = o.replid, o.replid2, o.second, o.offset
	d.log, d.base = slices.Clone(o.log), o.base
}

func (d *dataset) position() bus.Position {
	return bus.Position{Marker: d.marker.Marker, Offset: d.offset}
}

func (d *dataset) empty() bool { return d.keys == 0 }

func (d *dataset) newReplID() bus.ReplID {
	var id bus.ReplID
	v := d.p.r.next()
	for i := range 8 {
		id[i] = byte(v >> (8 * i))
	}
	return id
}

// boot resets what does not outlive a process, and starts the load.
func (d *dataset) boot() {
	d.upstream, d.link, d.synced, d.loading = core.RoleChange{}, nil, false, false
	d.relaying, d.resumed, d.shift, d.needed, d.lastWrite = false, !d.replid.IsZero(), 0, 0, 0
	d.stuck, d.loaded = 0, 0
	if w := d.p.w; w.p.LoadMax > 0 && !d.empty() {
		d.loaded = w.now + d.p.r.in(0, w.p.LoadMax)
	}
	if d.replid.IsZero() {
		d.replid = d.newReplID()
	}
}

// flush deletes all keys.
func (d *dataset) flush() {
	clear(d.kv)
	d.generation++
	d.transitMap = 0
	d.keys, d.units, d.last = 0, txn.Ledger{}, nil
	d.marker, d.unmarked = bus.ShardMarker{}, 0
	d.changes++
}

// reset moves the journal to an offset of an unrelated history. Totals do not decrease.
func (d *dataset) reset(id bus.ReplID, offset int64) {
	d.shift += d.offset - offset
	d.replid, d.replid2, d.second, d.resumed = id, bus.ReplID{}, 0, false
	d.offset, d.log, d.base = offset, nil, offset
	d.needed, d.lastWrite = offset, 0
}

// fork continues the journal under a new ID. The old one stays valid up to the current offset.
func (d *dataset) fork() {
	d.replid2, d.second, d.replid = d.replid, d.offset, d.newReplID()
	d.resumed, d.lastWrite = false, 0
}

// die ends the process, or replaces its data files.
func (d *dataset) die(keep keepData) {
	d.closeLink()
	d.baseless = false
	if keep == keepAll {
		d.endSlowRead()
		d.p.saveNow()
		return
	}
	d.slowRead = slowRead{}
	if !d.p.up {
		d.p.dataLife++
	}
	if keep != keepStale {
		d.p.deleteFiles()
	}
	d.copyOf(d.p.files.snapshot)
	if keep == keepNoFile {
		d.p.disk.file, d.p.disk.shared = nil, shared.Register{}
	}
	d.p.leads = ledger{}
}

// answers reports whether the data path is running.
func (d *dataset) answers() bool { return d.p.up && d.held() <= d.p.w.now }

// hang stops the data path, as a command that does not end would. The cluster machine continues.
func (d *dataset) hang(until core.Mono) {
	if d.stuck <= d.p.w.now {
		d.stuckSince = d.p.w.now
	}
	d.stuck = max(d.stuck, until)
}

// held returns the time until which the data path is loading, hung or stopped by a signal.
func (d *dataset) held() core.Mono { return max(d.loaded, d.stuck, d.p.paused) }

// write executes a local write.
func (d *dataset) write(key int, val uint64) {
	o := op{key: key, val: val}
	if key >= d.p.w.p.Keys {
		o.mapVersion = d.p.view.SlotVer
	}
	d.append(o)
	d.lastWrite = d.offset
	d.p.srv.wrote(key)
}

// append adds a local entry to the journal.
func (d *dataset) append(o op) {
	if d.relaying {
		d.p.w.violated(writeWhileRelaying, "%s executes a local write, which its journal drops", d.p)
	}
	if d.resumed {
		d.fork()
	}
	if o.key >= 0 || o.unit != nil {
		d.p.srv.stampBefore(o)
		o.write = &write{prev: d.last, count: d.last.length() + 1, op: o, at: d.p.w.now, offset: d.offset + 1}
		set := d.p.srv.audit.set
		o.write.fewerCopies = set.Sure < len(set.Members)
	}
	if d.ownMarker = d.ownMarker || o.marker != nil; !d.ownMarker && !d.marker.Marker.IsZero() {
		d.unmarked++
	}
	d.apply(o)
	if o.marker != nil {
		d.p.srv.commits.SetMarker(d.offset)
	}
	if o.write != nil {
		d.p.w.check.serving(d.p)
	}
}

func (d *dataset) apply(o op) {
	d.offset++
	d.last = cmp.Or(o.write, d.last)
	d.log = append(d.log, o)
	if k := d.p.w.p.Backlog; len(d.log) > 2*k {
		d.trim(d.offset - int64(k))
	}
	switch {
	case o.marker != nil:
		d.marker, d.unmarked = *o.marker, 0
	case o.unit != nil:
		d.applyUnit(o.unit)
	case o.key >= 0:
		d.set(o)
	}
}

func (d *dataset) set(o op) {
	had := d.kv[o.key] != 0
	d.kv[o.key] = o.val
	d.versions[o.key]++
	if o.key >= d.p.w.p.Keys {
		d.transitMap = o.mapVersion
		d.p.srv.migrator.transitChanged()
		return
	}
	d.changes++
	if o.val != 0 && !had {
		d.keys++
	} else if o.val == 0 && had {
		d.keys--
	}
}

// trim drops the entries up to base, except those that a replica has not been sent yet.
func (d *dataset) trim(base int64) {
	for l := range d.feeds {
		base = min(base, l.sent)
	}
	if base > d.base {
		d.log = slices.Clone(d.log[base-d.base:])
		d.base = base
	}
}

// slotOf gives every key a slot of its own, spread over all.
func (w *World) slotOf(key int) slot.Slot {
	return slot.Slot((key*slot.Count/w.p.Keys + key*37) % slot.Count)
}
