package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file maintains the marks. A node suspects a neighbor after T of silence and tells the electors. An elector marks the neighbor as
// failed when a quorum suspects it (S16). All nodes learn of that one or two message delays later (S17).

// report is an elector's suspicion of a node.
type report struct {
	by bus.NodeID
	at Mono
}

// indirectProbes is how many neighbors are asked about a quiet node.
const indirectProbes = 3

// tick suspects silent neighbors and repeats the reports. See stillJoining for startedAt.
func (v *liveness) tick(startedAt Mono) {
	var suspects []bus.NodeID
	for _, p := range v.neighbors {
		first := !p.marked()
		if first && !v.overdue(p, startedAt) || !first && (v.silent(p) <= v.t() || v.now-p.suspectAt < v.pingEvery()) {
			continue
		}
		if first {
			v.setMark(p, markedSuspect)
			v.out.emit(Event{Kind: EvNodeSuspect, Node: p.row.ID, Planned: p.leaving(), Text: fmt.Sprintf("no message for %d ms", v.silent(p)/Millisecond)})
		}
		p.suspectAt = v.now
		if !p.failed() && (!v.members.largeMesh() || first && v.owners.isElector(v.self)) { // pings repeat an elector's report
			suspects = append(suspects, p.row.ID)
		}
		v.addReport(p, v.self)
	}
	if len(suspects) > 0 {
		v.notifyElectors(v.owners.electors(), suspects)
	}
}

// overdue reports whether the unmarked neighbor p has been silent for T, counted from when this node began to ping it. In a partial
// mesh, it asks other neighbors about p after half of that time.
func (v *liveness) overdue(p *peer, startedAt Mono) bool {
	quiet := min(v.silent(p), v.now-p.watchedAt)
	if !v.members.fullMesh() && quiet > v.t()/2 && v.now-p.probedAt > v.t()/4 {
		v.probeIndirectly(p)
	}
	return quiet > v.t() && !v.stillJoining(p, startedAt) && !v.catchingUp()
}

func (v *liveness) notifyElectors(electors, suspects []bus.NodeID) {
	for _, e := range electors {
		if e != v.self {
			v.out.send(e, &bus.Suspect{Nodes: suspects})
		}
	}
}

// probeIndirectly asks other neighbors whether they hear p, to tell a broken link from a dead node.
func (v *liveness) probeIndirectly(p *peer) {
	p.probedAt = v.now
	neighbors := v.neighbors
	start := int(v.rng.next() % uint64(max(len(neighbors), 1)))
	for k, asked := 0, 0; k < len(neighbors) && asked < indirectProbes; k++ {
		if helper := neighbors[(start+k)%len(neighbors)]; helper != p && !helper.marked() {
			v.out.send(helper.row.ID, &bus.Probe{Target: p.row.ID})
			asked++
		}
	}
}

// suspects lists the suspicions that this node's pings carry. Only an elector reports any.
func (v *liveness) suspects() (out []bus.NodeID) {
	if !v.owners.isElector(v.self) {
		return nil
	}
	for _, p := range v.neighbors {
		if p.marked() && v.silent(p) > v.t() && len(out) < rowsPerTable {
			out = append(out, p.row.ID)
		}
	}
	return out
}

// onSuspicions handles the nodes that from suspects. It reports whether this node has marked one of them as failed.
func (v *liveness) onSuspicions(from *peer, ids []bus.NodeID) (failed bool) {
	if len(ids) == 0 {
		return false
	}
	electors := v.owners.electors()
	fromElector, amElector := v.owners.isElector(from.row.ID), v.owners.isElector(v.self)
	for _, id := range ids {
		p := v.members.find(id)
		if p == nil || p == v.me || p == from {
			continue
		}
		failed = failed || p.failed()
		if fromElector {
			v.addReport(p, from.row.ID)
		}
		// An elector that does not ping p adopts the suspicion, unless it has heard p within T.
		if amElector && !p.pinging && v.silent(p) > v.t() && !p.marked() {
			v.setMark(p, markedSuspect)
			p.suspectAt = v.now
			v.addReport(p, v.self)
			v.notifyElectors(electors, []bus.NodeID{id})
		}
	}
	return failed
}

// addReport records that an elector suspects p, and marks p as failed if a quorum does. Reports expire after 2 T.
func (v *liveness) addReport(p *peer, by bus.NodeID) {
	if !v.owners.isElector(by) {
		return
	}
	i, repeat := slices.BinarySearchFunc(p.reports, by, func(r report, id bus.NodeID) int { return r.by.Compare(id) })
	if !repeat {
		p.reports = slices.Insert(p.reports, i, report{by: by})
	}
	p.reports[i].at = v.now
	p.reports = slices.DeleteFunc(p.reports, func(r report) bool { return v.now-r.at > 2*v.t() || !v.owners.isElector(r.by) })
	tally := func() string {
		return fmt.Sprintf("%d of %d voting nodes cannot reach it", len(p.reports), len(v.owners.electors()))
	}
	if !repeat && by != v.self {
		v.out.emit(Event{Kind: EvNodeReported, Node: p.row.ID, By: by, Text: tally()})
	}
	reported := func(id bus.NodeID) bool {
		return slices.ContainsFunc(p.reports, func(r report) bool { return r.by == id })
	}
	if p.mark == markedSuspect && v.owners.isElector(v.self) && v.owners.electorate().quorumOf(reported) {
		v.markFailed(p, tally())
		v.news.addBatched(news{fail: p.row.ID})
	}
}

// onFailNote accepts the electors' verdict on another node, unless this node has heard it within T/4.
func (v *liveness) onFailNote(p *peer, by bus.NodeID) {
	if !p.failed() && (p.heardAt == 0 || v.silent(p) > v.t()/4) {
		v.markFailed(p, "reported by "+by.Short())
		v.news.add(news{fail: p.row.ID}, false)
	}
}

func (v *liveness) markFailed(p *peer, why string) {
	v.setMark(p, markedFailed)
	v.out.event(EvNodeFailed, p.row.ID, 0, "%s", why)
}

// markAlive clears p's mark, if it has one.
func (v *liveness) markAlive(p *peer, why string) {
	if !p.marked() {
		return
	}
	if p.failed() {
		v.out.event(EvNodeBack, p.row.ID, 0, "%s", why)
	}
	p.reports = nil
	v.setMark(p, unmarked)
}

func (v *liveness) setMark(p *peer, to mark) {
	v.owners.stale = v.owners.stale || p.failed() || to == markedFailed
	v.out.viewDirty = true
	v.out.peersDirt = v.out.peersDirt || !v.members.fullMesh()
	p.mark = to
}
