package sim

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/route"
	"github.com/sextantdb/sextant/cluster/topology"
)

// server runs the production shard controller and commit tracker for one process. Like cluster/node, it
// only passes inputs to them and performs their effects.
type server struct {
	p        *proc
	d        *dataset
	run      int
	r        *rng
	ctl      shard.Ablated
	state    shard.State // the controller's last state
	commits  *commit.State
	audit    replyAudit
	stamper  cut.Stamper
	units    *unitShard     // nil unless the node is a primary in a run with units
	shared   *sharedReplica // nil unless Params.sharedState is set
	migrator *migrator      // nil unless Params.Migrations is set
	monitor  *copyMonitor   // nil unless Params.readers is set

	marksWritten *topology.Marks // the last that this term has put into the stream, or nil

	routes       *route.Table
	routeChanges uint64            // counts the values of routes
	epochs       map[string]uint64 // see txn.Network.Epoch
	routedBy     *topology.View    // the last view that routes was compared with

	files    *shard.Position // where the data files end; nil if unknown
	saves    saver
	loaded   bool
	working  bool   // the worker is awake
	shortage uint64 // the last shard.Health.Shortage

	parked    []func() // requests that wait for a change of the admission
	marks     []int64  // by key: the total that a reply about it needs
	held      []reply
	released  int64
	syncing   bool // an fsync of the AOF is running
	syncBegan core.Mono
}

// reply is a reply that waits until the tracker releases need.
type reply struct {
	need int64
	send func()
}

// newServer boots the data side of p.
func newServer(p *proc) *server {
	w, d := p.w, &p.data
	s := &server{p: p, d: d, run: p.life, r: stream(w.plan.Seed, forServers+uint64(p.i)<<16+uint64(p.life)), marks: make([]int64, len(d.kv))}
	if !d.replid.IsZero() && !d.unpositioned {
		s.files = &shard.Position{ID: d.replid, Offset: d.offset - d.unmarked, Marker: d.marker}
	}
	d.boot()
	cfg := shard.Config{Cluster: true, Strict: p.cfg.Strict, ReadOnly: true, Files: s.files, Recovery: shard.Recovery{Complete: p.settled}}
	s.ctl = shard.Ablated{Controller: shard.New(cfg), Off: w.p.ablateShard}
	s.state, s.commits, s.audit = s.ctl.State(), commit.NewState(d), newReplyAudit(p)
	s.commits.SetMinCopies(w.p.MinCopies)
	s.commits.SetFsync(w.p.FsyncAlways)
	if d.loaded > w.now {
		s.after(d.loaded-w.now, s.finishLoad)
	}
	s.runSaves()
	if w.p.Migrations {
		s.migrator = newMigrator(s)
	}
	if w.p.readers {
		s.monitor = newCopyMonitor(s)
	}
	if w.p.sharedState {
		s.shared = newSharedReplica(s)
	}
	return s
}

// after runs f after d, unless the process has ended.
func (s *server) after(d core.Mono, f func()) {
	s.p.w.at(d, func() {
		if s.p.up && s.p.life == s.run {
			f()
		}
	})
}

// whenRunning is after, but also waits while the data path is stopped.
func (s *server) whenRunning(d core.Mono, f func()) {
	s.after(d, func() {
		if wait := s.d.held() - s.p.w.now; wait > 0 {
			s.whenRunning(wait, f)
		} else {
			f()
		}
	})
}

// step gives the controller an input and puts its state in force.
func (s *server) step(in shard.Input) shard.Effects {
	e, old := s.ctl.Step(in), s.state
	s.state = e.State
	s.p.w.check.published(s.p, e.State)
	s.followTerm()
	if s.migrator != nil && e.State.Term != old.Term {
		s.migrator.changeTerm()
		s.stamper.BeginTerm()
	}
	if e.State.Phase != old.Phase {
		s.p.w.log("%s is %s", s.p, e.State.Phase)
	}
	if e.State.Admission != old.Admission {
		for _, retry := range s.parked {
			s.whenRunning(0, retry)
		}
		s.parked = nil
		s.failUncommitted()
	}
	if e.Wake && !s.working {
		s.working = true
		s.whenRunning(s.r.in(0, s.p.w.p.RoleDelay), s.work)
	}
	return e
}

// work is the controller's worker. Each task takes time, so that other inputs and requests come in between.
func (s *server) work() {
	task := s.step(shard.Next{}).Task
	if task.Kind == shard.TaskNone {
		s.working = false
		s.p.poke()
		return
	}
	s.whenRunning(s.r.in(0, s.p.w.p.RoleDelay/4), func() {
		s.perform(task)
		s.work()
	})
}

func (s *server) perform(t shard.Task) {
	d := s.d
	switch t.Kind {
	case shard.TaskStart:
		if !d.relaying {
			s.lead()
		}
		s.reportJournal()
	case shard.TaskPromote:
		if d.relaying {
			d.unlink()
			d.endSlowRead()
			d.dropReplicas()
			d.fork()
			d.relaying, d.synced, d.upstream = false, false, core.RoleChange{}
			s.lead()
			s.reportJournal()
			s.writeMarks(s.p.view)
		}
	case shard.TaskFollow:
		if t.Role.IP != d.upstream.IP {
			d.unlink()
			d.synced = false
		}
		d.upstream = t.Role
		s.relay()
		s.reportJournal()
	case shard.TaskFlush:
		s.discardUnits()
		d.flush()
		d.dropReplicas()
		d.reset(d.newReplID(), d.offset)
	case shard.TaskFlushFiles:
		s.p.deleteFiles()
	case shard.TaskMark:
		d.append(op{key: -1, marker: &t.Marker})
		if s.p.isCache() && s.p.files.snapshot.isUnmarked() {
			s.saves.wanted++
			s.save()
		} else if t.Save != shard.SaveLater {
			s.saveSoon()
		}
	case shard.TaskFailReplies:
		s.failReplies()
		s.commits.EndHold()
	case shard.TaskFailWrites:
		s.failReplies()
		s.commits.Excuse(t.Shortage)
	case shard.TaskSwitch:
		if t.Strict {
			s.commits.Hold(d.lastWrite, s.barrier)
		} else {
			s.commits.EndHold()
		}
	case shard.TaskResume:
		s.writeMarks(s.p.view)
	case shard.TaskNone, shard.TaskDrain, shard.TaskEndRestore:
		// Simulated commands are instantaneous.
	}
	s.advance()
}

func (s *server) reportJournal() { s.step(shard.Journal{Relaying: s.d.relaying, Changes: s.d.changes}) }

// lead and relay tell the tracker about the journal's mode, as repl.Engine does.
func (s *server) lead() {
	s.d.ownMarker = false
	s.audit.beginTerm()
	if s.state.Strict {
		s.commits.Lead(s.barrier)
	} else {
		s.commits.Lead(nil)
	}
}

func (s *server) barrier() int64 {
	s.d.append(op{key: -1})
	return s.d.Need()
}

func (s *server) relay() {
	s.audit.settle()
	s.commits.Follow()
	s.marksWritten = nil
	s.d.relaying, s.d.resumed, s.d.lastWrite = true, false, 0
}

func (s *server) failReplies() {
	s.p.w.counts.InDoubt += uint64(len(s.held))
	s.held = nil
}

// failUncommitted applies shard.Admission.Uncommitted. No simulated node allows reads when it is down.
func (s *server) failUncommitted() {
	if s.state.Admission.Uncommitted != shard.AwaitCommit {
		s.failReplies()
	}
}

// finishLoad ends the load at startup. The server opens its cluster state first, so this also needs a view.
func (s *server) finishLoad() {
	d, v := s.d, s.p.view
	if s.loaded || v == nil || d.loaded > s.p.w.now {
		return
	}
	s.loaded = true
	at := s.files
	if d.damaged {
		d.flush()
		d.reset(d.newReplID(), 0)
		at = nil
		s.step(shard.Load{Kind: shard.LoadDamaged, On: true})
	}
	if at != nil && v.Primary >= 0 && v.Primary != v.Me { // see repl.Engine.Resume
		s.relay()
	}
	s.step(shard.Loaded{At: at, Changes: d.changes})
}

// require passes the in-sync set to the tracker.
func (s *server) require(set core.InSync) {
	s.audit.require(set)
	r := commit.Requirement{Token: set.Tok, Sure: set.Sure, AckTimeout: time.Duration(set.AckTimeout)}
	for _, m := range set.Members {
		r.Members = append(r.Members, trackedMember(m))
	}
	s.commits.Require(r)
	s.advance()
}

// setView runs before requests are routed by v.
func (s *server) setView(v *topology.View) {
	s.step(shard.ViewOf(v))
	s.monitor.beforeView(v)
	s.writeMarks(v)
	s.commits.SetQuorum(commit.OwnQuorum(v))
	s.advance()
	if s.shared != nil {
		s.shared.wake(0)
	}
}

// advance performs the tracker's effects.
func (s *server) advance() {
	rd := s.commits.Advance()
	if rd.Release != commit.NoWait {
		s.released = rd.Release
		s.held = slices.DeleteFunc(s.held, s.trySend)
	}
	for _, w := range rd.Done {
		w.Done(w.Result)
	}
	if rd.Report {
		s.p.poke()
	}
	if id, _ := s.commits.Shortage(); id != s.shortage {
		s.shortage = id
		s.step(shard.Health{Shortage: id})
	}
}

// report returns what the cluster machine knows about the data.
func (s *server) report() core.Local {
	d, now := s.d, s.p.w.now
	l := core.Local{
		ReplID: d.replid, ReplID2: d.replid2, Second: d.second, Offset: d.offset - d.unmarked, Keys: d.keys,
		Loading: d.loading, Synced: d.synced, Floor: s.commits.Floor(d.lastWrite), Marker: d.marker, Unsaved: s.unsaved(),
		LastWrite: d.lastWrite, Cache: s.p.isCache(), Moving: d.inTransit() || s.shared != nil && s.shared.groups.moving(),
	}
	l.Promised = d.slowRead.intake.Promised()
	files := s.p.files.snapshot
	l.UnmarkedFiles = files.isUnmarked()
	if l.Cache && files.marker.Shard == d.marker.Shard {
		l.FilesEnd = bus.Position{Marker: files.marker.Marker, Offset: files.offset - files.unmarked}
	}
	if d.link != nil {
		l.LinkUp, l.FullSync = d.link.up, !d.link.up
	}
	if d.stuck > now {
		l.Silent = now - d.stuckSince
	}
	if s.p.diskHangs() {
		l.DiskWait = s.p.diskWait()
		if s.syncing { // replies wait for it
			l.Silent, l.AOFDelay = max(l.Silent, now-s.syncBegan), now-s.syncBegan
		}
	}
	if s.state.Started {
		r := s.commits.Report(time.Duration(s.p.local()))
		l.InSync, l.Caught, l.Late, l.SlowCommit = r.Token, r.Caught, r.Late, r.Slow != 0
	}
	l = s.step(shard.Sample{Since: s.state, Local: l, Changes: d.changes}).Report
	if s.shared != nil {
		l.SharedPending = s.shared.pending
	}
	return l
}

// isPrimary reports whether p's journal records local writes.
func (p *proc) isPrimary() bool { return p.up && p.srv.state.Started && p.srv.state.Term != 0 }

// admitsWrites reports whether p's dispatcher would run a write now.
func (p *proc) admitsWrites() bool { return p.up && p.srv.state.Admission.Write() == shard.Admit }
