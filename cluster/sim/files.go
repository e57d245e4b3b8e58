package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/slot"
)

// This file models the data files. They hold an earlier state of the node's memory, which may belong to an abandoned history.

// persistence is how a node keeps its data.
type persistence uint8

const (
	savePoints persistence = iota // a snapshot every few node timeouts
	appendOnly                    // a log that is synced often; only a failure of the host loses its tail
	memoryOnly
)

// files are the durable data of a node.
type files struct {
	snapshot *dataset  // immutable
	cut      core.Mono // when the snapshot began; 0 if there is no file
	exports  slot.Set  // the export log
}

// saver is the state of one process's background saves.
type saver struct {
	running bool
	// The files lack a promotion or a full sync while done < wanted.
	wanted, done int
}

func (p *proc) deleteFiles() {
	p.files = files{snapshot: &dataset{}}
	p.files.snapshot.init(p)
}

// snapshot returns what a file would hold: no backlog, and only one replication ID.
func (d *dataset) snapshot() *dataset {
	s := &dataset{p: d.p, kv: slices.Clone(d.kv), keys: d.keys, last: d.last, transitMap: d.transitMap}
	s.replid, s.offset, s.base, s.marker, s.unmarked = d.replid, d.offset, d.offset, d.marker, d.unmarked
	s.replaceUnits(d.units.Snapshot())
	return s
}

// restore replaces the data and the files of a stopped process.
func (p *proc) restore(from *dataset) {
	p.data.copyOf(from)
	p.saveNow()
}

func (p *proc) saveNow() { p.files.snapshot, p.files.cut = p.data.snapshot(), p.w.now }

// runSaves reaches save points, or syncs the log, for one process.
func (s *server) runSaves() {
	every := s.p.w.p.T
	switch s.p.w.p.persistence {
	case memoryOnly:
		return
	case savePoints:
		every *= 16
	case appendOnly:
	}
	s.whenRunning(s.r.in(every/8, every), func() {
		s.save()
		s.runSaves()
	})
}

// saveSoon saves after a promotion or a full sync.
func (s *server) saveSoon() {
	if s.p.w.p.persistence != memoryOnly {
		s.saves.wanted++
		s.save()
	}
}

func (s *server) unsaved() bool { return s.saves.done < s.saves.wanted }

// save starts a background save, unless one is running or the data is incomplete.
func (s *server) save() {
	p, w := s.p, s.p.w
	if s.saves.running || !p.up || !s.loaded || s.d.loading || s.d.damaged {
		return
	}
	snapshot, cut, wanted := s.d.snapshot(), w.now, s.saves.wanted
	s.saves.running = true
	s.whenStored(w.p.saveMax/pick[core.Mono](s.r, 20, 4, 1), func() {
		p.files.snapshot, p.files.cut, s.saves.done, s.saves.running = snapshot, cut, wanted, false
		if s.unsaved() {
			s.save()
		} else if s.d.baseless {
			s.d.baseless = false
			s.syncAOF()
		}
	})
}

// kill ends the process without a final save.
func (p *proc) kill(hostFails bool) {
	if !p.up {
		return
	}
	if p.w.p.persistence == appendOnly && !hostFails && !p.srv.unsaved() {
		p.saveNow()
	}
	p.crash(keepStale, 0, hostFails)
	p.settled = false
}

// exit ends a shutdown after AdminLeave: the node holds writes, saves, announces its final position and stops.
func (p *proc) exit(save bool) {
	s, d := p.srv, &p.data
	s.step(shard.Stop{})
	d.endSlowRead()
	final := bus.Position{Marker: d.marker.Marker, Offset: d.lastWrite}
	if a := s.step(shard.Stopped{Changes: d.changes, Offset: d.offset, Final: final, Saved: save}).Admin; a != nil {
		tok := p.admin(*a)
		p.w.until(core.Second, func() bool { _, answered := p.replies[tok]; return answered })
		p.w.run(50 * ms) // the announcement leaves
	}
	if save {
		d.baseless = false // a shutdown completes the rewrite
		p.w.check.exiting(p)
		p.crash(keepAll, 0, false)
	} else {
		p.kill(false)
	}
}

// isCache reports whether p tells the voters that it keeps no files.
func (p *proc) isCache() bool { return p.w.p.persistence == memoryOnly }

// isUnmarked reports whether a copy has a replication history, but no marker.
func (d *dataset) isUnmarked() bool { return d.offset > 0 && d.marker.Marker.IsZero() }

// dropMarkers removes the markers from the files of a stopped node.
func (p *proc) dropMarkers() {
	p.data.marker, p.data.unmarked = bus.ShardMarker{}, 0
	p.files.snapshot = new(*p.files.snapshot)
	p.files.snapshot.marker, p.files.snapshot.unmarked = bus.ShardMarker{}, 0
}
