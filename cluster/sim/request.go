package sim

import (
	"strings"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/route"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
)

// This file models the path of a request through the dispatcher and the AOF, around the production router.

type request struct {
	key           int
	write, asking bool
	answer        func(answer) // not called if the process ends or the reply is in doubt
}

type verdict uint8

const (
	vDone verdict = iota
	vMoved
	vAsk
	vDown
)

type answer struct {
	v   verdict
	ip  string // of vMoved and vAsk
	val uint64 // of vDone
}

// handle admits a request, routes it and executes it.
func (s *server) handle(q request) {
	admission, verdict := s.state.Admission, shard.Admit
	if q.write {
		verdict = admission.Write()
	}
	switch {
	case admission.Loading && !s.state.Started, verdict == shard.Wait:
		s.parked = append(s.parked, func() { s.handle(q) })
	case verdict == shard.RefuseReadOnly && s.r.pct(30): // the event loop is preempted before it routes
		s.whenRunning(s.r.in(0, s.p.w.p.T/20), func() { s.refuseReadOnly(q, admission.RoleVersion) })
	case verdict == shard.RefuseReadOnly:
		s.refuseReadOnly(q, admission.RoleVersion)
	default:
		if a := s.route(q); a.v != vDone {
			q.answer(a)
		} else if admission.Loading || verdict != shard.Admit {
			q.answer(answer{v: vDown})
		} else if !s.units.delays(q) {
			s.execute(q)
		}
	}
}

// refuseReadOnly answers a write that was refused under the given role version. A redirection takes precedence.
func (s *server) refuseReadOnly(q request, version uint8) {
	switch a := s.route(q); {
	case a.v != vDone:
		q.answer(a)
	case version != s.state.Admission.RoleVersion:
		s.handle(q)
	default:
		s.p.w.violated(readOnlyFromOwner, "%s answers READONLY for key %d, which it serves", s.p, q.key)
		q.answer(answer{v: vDown})
	}
}

// route acts on the router's verdict, as the dispatcher does. vDone means that the request runs here.
func (s *server) route(q request) answer {
	p := s.p
	if p.view == nil {
		return answer{v: vDown}
	}
	query := command.RouteQuery{Slot: p.w.slotOf(q.key), Write: q.write, Asking: q.asking, Mono: int64(p.local())}
	switch v := s.routingTable().Route(&query, p.lease); {
	case v.Kind == command.Refuse, v.Kind == command.Migrating && s.d.kv[q.key] == 0:
		return parseRefusal(string(v.Err))
	case s.migrator != nil && s.migrator.frozen(q.key):
		return answer{v: vDown} // the slot is frozen, and this client gives up first
	}
	return answer{v: vDone}
}

// routingTable returns the table of the current view. Like the agent, it keeps a table for as long as that matches.
func (s *server) routingTable() *route.Table {
	v := s.p.view
	if s.routes == nil || s.routedBy != v && !s.routes.Matches(v) {
		s.routeChanges++
		s.routes = route.New(v, route.Options{
			Host:  func(n *topology.Node) string { return n.IP },
			Leads: s.commits.Leads, ReplicaReads: func() bool { return false },
		})
	}
	s.routedBy = v
	return s.routes
}

// parseRefusal reads an error as a cluster client does.
func parseRefusal(text string) answer {
	code, _, _ := strings.Cut(text, " ")
	ip, _, _ := strings.Cut(text[strings.LastIndexByte(text, ' ')+1:], ":")
	switch code {
	case "MOVED":
		return answer{v: vMoved, ip: ip}
	case "ASK":
		return answer{v: vAsk, ip: ip}
	}
	return answer{v: vDown}
}

func (s *server) execute(q request) {
	p, w, v := s.p, s.p.w, s.p.view
	w.check.executing(p, q.key, q.asking)
	p.servedAt = w.now
	found := s.d.kv[q.key]
	if q.write {
		w.lastVal++
		s.d.write(q.key, w.lastVal)
	}
	val, moves, level := s.d.kv[q.key], w.check.moves[q.key], s.audit.levelOf(q)
	replied, last, revealed := w.ordinary(q.key, found, val), s.d.last, level.total-s.d.shift
	r := reply{need: max(s.marks[q.key], s.commits.Least()), send: func() {
		strict := s.repliesStrictly()
		s.audit.sent(level, strict)
		replied()
		if q.write {
			last.acknowledged = true
		}
		if v.VoterVer > 0 && strict {
			last.commit(revealed)
			w.check.told(p, v.Shard, v.VoterVer, q.key, val, moves)
		}
		q.answer(answer{v: vDone, val: val})
	}}
	if !s.trySend(r) {
		s.held = append(s.held, r)
		s.failUncommitted()
		s.syncAOF()
	}
}

// wrote notes a local write of key.
func (s *server) wrote(key int) {
	s.audit.wrote(key)
	s.marks[key] = commit.NoWait
	if s.commits.RepliesWait() {
		s.marks[key] = s.d.Need()
	}
}

func (s *server) trySend(r reply) (sent bool) {
	if r.need > s.released && !s.p.w.p.ablateHold {
		return false
	}
	r.send()
	return true
}

// syncAOF models the group commit of appendfsync always.
func (s *server) syncAOF() {
	end := s.d.End()
	if !s.p.w.p.FsyncAlways || s.d.baseless || s.syncing || s.audit.synced >= end {
		return
	}
	s.syncing, s.syncBegan = true, s.p.w.now
	s.whenStored(s.r.in(0, s.p.w.p.FsyncMax), func() {
		s.syncing, s.audit.synced = false, end
		s.commits.Synced(end)
		s.commits.SetDisk(commit.Disk{Enabled: true, Written: end, Durable: end - s.d.shift})
		s.advance()
		s.syncAOF()
	})
}
