package core

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// failureDetector maintains the suspect and failed marks in the membership table. A node suspects a neighbor
// after T of silence and tells the electors. An elector marks the neighbor as failed when a quorum suspects
// it (S16). All nodes learn of that one or two message delays later (S17).
type failureDetector struct {
	*env
	members *membership
	owners  *slotOwners
	news    *newsQueue
	out     *output
}

// report is an elector's suspicion of a node.
type report struct {
	by bus.NodeID
	at Mono
}

// indirectProbes is how many neighbors are asked about a quiet node.
const indirectProbes = 3

// tick suspects silent neighbors and repeats the reports. See membership.stillJoining for startedAt.
func (d *failureDetector) tick(startedAt Mono) {
	members := d.members
	var suspects []bus.NodeID
	for _, p := range members.neighbors {
		quiet := members.silent(p)
		if !members.fullMesh && !p.suspect && quiet > d.t()/2 && d.now-p.probedAt > d.t()/4 {
			d.probeIndirectly(p)
		}
		if quiet <= d.t() || members.stillJoining(p, startedAt) || !p.suspect && d.catchingUp() {
			continue
		}
		first := !p.suspect
		if first {
			p.suspect = true
			d.out.emit(Event{Kind: EvNodeSuspect, Node: p.row.ID, Planned: p.leaving(), Text: fmt.Sprintf("no message for %d ms", quiet/Millisecond)})
			d.out.viewDirty = true
			d.out.peersDirt = d.out.peersDirt || !members.fullMesh
		} else if d.now-p.suspectAt < d.pingEvery() {
			continue
		}
		p.suspectAt = d.now
		if !p.failed && (!members.largeMesh() || first && d.owners.isElector(d.self)) { // pings repeat an elector's report
			suspects = append(suspects, p.row.ID)
		}
		d.addReport(p, d.self)
	}
	if len(suspects) > 0 {
		d.notifyElectors(d.owners.electors(), suspects)
	}
}

func (d *failureDetector) notifyElectors(electors, suspects []bus.NodeID) {
	for _, e := range electors {
		if e != d.self {
			d.out.send(e, &bus.Suspect{Nodes: suspects})
		}
	}
}

// probeIndirectly asks other neighbors whether they hear p, to tell a broken link from a dead node.
func (d *failureDetector) probeIndirectly(p *peer) {
	p.probedAt = d.now
	neighbors := d.members.neighbors
	start := int(d.rng.next() % uint64(max(len(neighbors), 1)))
	for k, asked := 0, 0; k < len(neighbors) && asked < indirectProbes; k++ {
		if helper := neighbors[(start+k)%len(neighbors)]; helper != p && !helper.suspect {
			d.out.send(helper.row.ID, &bus.Probe{Target: p.row.ID})
			asked++
		}
	}
}

// suspects lists the suspicions that this node's pings carry. Only an elector reports any.
func (d *failureDetector) suspects() (out []bus.NodeID) {
	if !d.owners.isElector(d.self) {
		return nil
	}
	for _, p := range d.members.neighbors {
		if p.suspect && len(out) < rowsPerTable {
			out = append(out, p.row.ID)
		}
	}
	return out
}

// onSuspicions handles the nodes that from suspects.
func (d *failureDetector) onSuspicions(from *peer, ids []bus.NodeID) {
	if len(ids) == 0 {
		return
	}
	electors := d.owners.electors()
	fromElector, amElector := d.owners.isElector(from.row.ID), d.owners.isElector(d.self)
	for _, id := range ids {
		p := d.members.find(id)
		if p == nil || p == d.me || p == from {
			continue
		}
		if fromElector {
			d.addReport(p, from.row.ID)
		}
		// An elector that does not ping p adopts the suspicion, unless it has heard p within T.
		if amElector && !p.pinging && d.members.silent(p) > d.t() && !p.suspect {
			p.suspect, p.suspectAt = true, d.now
			d.addReport(p, d.self)
			d.notifyElectors(electors, []bus.NodeID{id})
		}
	}
}

// mustConfirm reports whether a node that only suspects ids must be told that one of them has failed. A late message may have
// cleared its mark. In a partial mesh without voters, no pings repeat the reports, and the next founder would wait for them forever.
func (d *failureDetector) mustConfirm(ids []bus.NodeID) bool {
	return !d.members.fullMesh && slices.ContainsFunc(ids, func(id bus.NodeID) bool {
		p := d.members.find(id)
		return p != nil && p.failed
	})
}

// addReport records that an elector suspects p, and marks p as failed if a quorum does. Reports expire after 2 T.
func (d *failureDetector) addReport(p *peer, by bus.NodeID) {
	if !d.owners.isElector(by) {
		return
	}
	i, repeat := slices.BinarySearchFunc(p.reports, by, func(r report, id bus.NodeID) int { return r.by.Compare(id) })
	if !repeat {
		p.reports = slices.Insert(p.reports, i, report{by: by})
	}
	p.reports[i].at = d.now
	p.reports = slices.DeleteFunc(p.reports, func(r report) bool { return d.now-r.at > 2*d.t() || !d.owners.isElector(r.by) })
	tally := func() string {
		return fmt.Sprintf("%d of %d voting nodes cannot reach it", len(p.reports), len(d.owners.electors()))
	}
	if !repeat && by != d.self {
		d.out.emit(Event{Kind: EvNodeReported, Node: p.row.ID, By: by, Text: tally()})
	}
	reported := func(id bus.NodeID) bool {
		return slices.ContainsFunc(p.reports, func(r report) bool { return r.by == id })
	}
	if !p.failed && p.suspect && d.owners.isElector(d.self) && d.owners.electorate().quorumOf(reported) {
		d.markFailed(p, tally())
		d.news.addBatched(news{fail: p.row.ID})
	}
}

// onFailNote accepts the electors' verdict on another node, unless this node has heard it within T/4.
func (d *failureDetector) onFailNote(p *peer, by bus.NodeID) {
	if !p.failed && (p.heardAt == 0 || d.members.silent(p) > d.t()/4) {
		d.markFailed(p, "reported by "+by.Short())
		d.news.add(news{fail: p.row.ID}, false)
	}
}

func (d *failureDetector) markFailed(p *peer, why string) {
	p.failed = true
	d.out.event(EvNodeFailed, p.row.ID, 0, "%s", why)
	d.out.viewDirty, d.owners.stale = true, true
}

// markAlive clears the suspect and failed marks.
func (d *failureDetector) markAlive(p *peer, why string) {
	if p.failed {
		d.out.event(EvNodeBack, p.row.ID, 0, "%s", why)
	}
	p.suspect, p.failed, p.reports = false, false, nil
	d.out.viewDirty, d.owners.stale = true, true
}
