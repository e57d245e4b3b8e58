package sim

import (
	"github.com/sextantdb/sextant/cluster/core"
	replication "github.com/sextantdb/sextant/cluster/shard/progress"
)

// This file models a slow read on a replica, which blocks the applier while the link and the cluster machine keep running.

// slowRead is the state of one process.
type slowRead struct {
	until  core.Mono // 0 if no read is running
	intake replication.Intake
	queue  []op // received and promised; they outlast the link, but not the process
}

// beginSlowRead blocks the applier for the given time.
func (d *dataset) beginSlowRead(length core.Mono) {
	d.slowRead.until = d.p.w.now + length
	d.slowRead.intake.BeginBatch()
	d.p.touched = max(d.p.touched, d.slowRead.until)
}

// stepSlowRead ends the read when it is due, and starts one at random with Params.slowReads.
func (d *dataset) stepSlowRead() {
	w, r := d.p.w, d.p.r
	switch until := d.slowRead.until; {
	case until != 0 && (w.now >= until || w.phase == healed):
		d.endSlowRead()
		if l := d.link; l != nil && !l.dead {
			d.applyReceived(l)
		}
		d.p.poke()
	case until == 0 && w.p.slowReads && w.phase == faulty && d.link != nil && d.link.up && r.pct(5):
		d.beginSlowRead(r.in(1, pick(r, w.p.T/10, w.p.T, 3*w.p.T)))
	}
}

// promiseReceived acknowledges the entries that the blocked applier has not reached, if the intake allows it.
func (d *dataset) promiseReceived(l *feed) {
	read, p := &d.slowRead, &d.p.w.p
	received := d.offset + int64(len(read.queue)+len(l.received))
	if read.intake.Promise(read.intake.Batch(), received, replication.Copy{Strict: d.p.cfg.Strict, Durable: p.FsyncAlways, Current: true}) {
		read.queue, l.received = append(read.queue, l.received...), nil
		d.ack(l)
	}
}

// endSlowRead applies what was promised. A promotion and a clean stop wait for that.
func (d *dataset) endSlowRead() {
	read := &d.slowRead
	queue := read.queue
	read.until, read.queue = 0, nil
	read.intake.EndBatch()
	for _, o := range queue {
		d.apply(o)
		d.p.grew = d.p.w.now
	}
	read.intake.Settle()
}

// lastHeld returns the last write that d has applied or promised to apply.
func (d *dataset) lastHeld() *write {
	last := d.last
	for _, o := range d.slowRead.queue {
		if o.write != nil {
			last = o.write
		}
	}
	return last
}
