package sentinel

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// step is how far a failover is. Until promoting nobody else has been told anything; from reconfiguring on it cannot be given up.
type step uint8

const (
	idle              step = iota
	electing               // wants to be elected
	choosing               // a replica
	promoting              // tells the replica, once it is connected
	awaitingPromotion      // its INFO will say that it is a primary
	reconfiguring          // has the other replicas follow it
	concluding             // the name stands for the promoted one from now on
)

var stepNames = [...]string{"none", "wait_start", "select_slave", "send_slaveof_noone", "wait_promotion", "reconf_slaves", "update_config"}

// turn is how far a replica is on its way to the new primary.
type turn uint8

const (
	turnWaiting turn = iota
	turnSent
	turnUnderWay
	turnDone
)

func (m *Machine) enter(p *primary, s step) { p.step, p.stepSince = s, m.now }

// shouldFailOver reports whether it is time to try to lead a failover: enough Sentinels say that the primary is down, none is under
// way, and neither we nor somebody we voted for have tried lately.
func (m *Machine) shouldFailOver(p *primary) bool {
	if !p.agreed || p.step != idle {
		return false
	}
	wait := p.triedAt + 2*p.failoverTimeout - m.now
	if p.triedAt == 0 || wait <= 0 {
		return true
	}
	if p.toldWaiting != p.triedAt {
		p.toldWaiting = p.triedAt
		m.tell(Notice, "", fmt.Sprintf("Next failover delay: I will not start a failover of %s for another %d ms", p.name, wait))
	}
	return false
}

// beginFailover opens an epoch of our own and asks for votes in it.
func (m *Machine) beginFailover(p *primary) {
	m.raiseEpoch(p, m.epoch+1)
	p.failoverEpoch = m.epoch
	m.tellOf(&p.node, Warning, "+try-failover", "")
	p.triedAt = m.now + m.someDelay()
	m.enter(p, electing)
}

// failOver goes on with a failover that is under way, as far as it can now.
func (m *Machine) failOver(p *primary) {
	for before := idle; p.step != before && !m.out.Crash; {
		before = p.step
		m.advance(p)
	}
}

func (m *Machine) advance(p *primary) {
	m.abandonIfLate(p)
	switch p.step {
	case electing:
		m.awaitElection(p)
	case choosing:
		m.choose(p)
	case promoting:
		m.promote(p)
	case awaitingPromotion:
		if m.now-p.stepSince > p.failoverTimeout {
			m.abandon(p, "-failover-abort-slave-timeout")
		}
	case reconfiguring:
		m.reconfigure(p)
	}
}

// abandon gives a failover up. REQUIRES: no replica has been announced as the primary.
func (m *Machine) abandon(p *primary, why string) {
	m.tellOf(&p.node, Warning, why, "")
	m.cancelCatchUp(p)
	p.promoted, p.forced = nil, false
	m.enter(p, idle)
}

func (m *Machine) awaitElection(p *primary) {
	leader := m.elected(p, p.failoverEpoch)
	if leader != m.id && !p.forced {
		if m.now-p.triedAt > min(m.times.Election, p.failoverTimeout) {
			m.abandon(p, "-failover-abort-not-elected")
		}
		return
	}
	m.tellOf(&p.node, Warning, "+elected-leader", "")
	m.out.Crash = m.out.Crash || m.simulate&CrashAfterElection != 0
	m.enter(p, choosing)
	m.tellOf(&p.node, Warning, "+failover-state-select-slave", "")
}

// awaitsInfo reports whether the choice must wait for a replica that has last reported well before the primary went down. The
// Sentinel has asked it again, and without the answer would reject it or compare an old offset.
func (m *Machine) awaitsInfo(p *primary) bool {
	if !p.down || m.now-p.stepSince >= min(3*m.times.Ping, p.failoverTimeout) {
		return false
	}
	return slices.ContainsFunc(sorted(p.replicas), func(r *replica) bool {
		return !r.down && r.link.connected(ofReplica) && r.said.priority != 0 && r.infoAt < p.downSince-m.infoEvery(&r.node)
	})
}

func (m *Machine) choose(p *primary) {
	if m.awaitsInfo(p) {
		return
	}
	r := m.best(p)
	if r == nil {
		for _, r := range sorted(p.replicas) {
			m.tell(Notice, "", "Replica "+r.name+" cannot be promoted: "+m.unfit(r))
		}
		m.abandon(p, "-failover-abort-no-good-slave")
		return
	}
	m.tellOf(&r.node, Warning, "+selected-slave", "")
	p.promoted = r
	m.enter(p, promoting)
	m.beginCatchUp(p)
	m.tellOf(&r.node, Notice, "+failover-state-send-slaveof-noone", "")
}

// unfit is why a replica cannot be promoted, "" when it can.
func (m *Machine) unfit(r *replica) string {
	p := r.of
	// While the primary is down its replicas' INFO is looked at every second.
	infoAge, lost := 3*m.times.Info, 10*p.downAfter
	if p.down {
		infoAge = 5 * m.times.Ping
		lost += m.now - p.downSince
	}
	switch {
	case r.down:
		return "it is down"
	case !r.link.connected(ofReplica):
		return "it is not connected"
	case m.now-r.link.wellAt > 5*m.times.Ping:
		return fmt.Sprintf("it has sent no valid reply for %d ms", m.now-r.link.wellAt)
	case r.said.priority == 0:
		return "its priority is 0"
	case r.infoAt == 0:
		return "its INFO is not known"
	case m.now-r.infoAt > infoAge:
		return fmt.Sprintf("its INFO is %d ms old, more than %d", m.now-r.infoAt, infoAge)
	case r.said.lostFor > lost:
		return fmt.Sprintf("it was disconnected from its primary for %d ms, more than %d", r.said.lostFor, lost)
	}
	return ""
}

// best is the replica to promote, nil when there is none: of those that are fit the one with the lowest priority number, then
// with the most data, then with the smallest id, so that all Sentinels would choose the same.
func (m *Machine) best(p *primary) *replica {
	fit := slices.DeleteFunc(sorted(p.replicas), func(r *replica) bool { return m.unfit(r) != "" })
	if len(fit) == 0 {
		return nil
	}
	return slices.MinFunc(fit, func(a, b *replica) int {
		return cmp.Or(cmp.Compare(a.said.priority, b.said.priority), cmp.Compare(b.said.offset, a.said.offset), cmp.Compare(a.runID, b.runID))
	})
}

func (m *Machine) promote(p *primary) {
	if m.awaitsCatchUp(p) {
		return
	}
	if !m.follow(&p.promoted.node, Addr{}) {
		if m.now-p.stepSince > p.failoverTimeout {
			m.abandon(p, "-failover-abort-slave-timeout")
		}
		return
	}
	m.coverPromotion(p)
	m.tellOf(&p.promoted.node, Notice, "+failover-state-wait-promotion", "")
	m.enter(p, awaitingPromotion)
}

// takeOver has the promoted replica say that it is a primary. From now on everybody is told of it, under the epoch of the election: the
// highest one that was ever won for this primary.
func (m *Machine) takeOver(p *primary) {
	p.configEpoch = p.failoverEpoch
	m.enter(p, reconfiguring)
	m.save()
	m.tellOf(&p.promoted.node, Warning, "+promoted-slave", "")
	m.out.Crash = m.out.Crash || m.simulate&CrashAfterPromotion != 0
	m.tellOf(&p.node, Warning, "+failover-state-reconf-slaves", "")
	m.callReconfigScript(p, "leader", p.addr, p.promoted.addr)
	m.spread(p)
	m.demote(p)
	m.failOver(p)
}

// current is where clients find the primary: during a failover at the promoted replica's as soon as it is one.
func (p *primary) current() Addr {
	if p.step >= reconfiguring && p.promoted != nil {
		return p.promoted.addr
	}
	return p.addr
}

// reconfigure has the other replicas follow the new primary, parallelSyncs at a time: while they copy they may serve nobody.
func (m *Machine) reconfigure(p *primary) {
	busy := 0
	for _, r := range p.replicas {
		if r.turn == turnSent || r.turn == turnUnderWay {
			busy++
		}
	}
	for _, r := range sorted(p.replicas) {
		if busy >= p.parallelSyncs {
			break
		}
		if r == p.promoted || r.turn == turnDone {
			continue
		}
		if r.turn == turnSent && m.now-r.sentAt > m.times.Reconf {
			r.turn = turnDone // it is looked after later, as one that follows the wrong primary
			m.tellOf(&r.node, Notice, "-slave-reconf-sent-timeout", "")
		}
		if r.turn == turnWaiting && m.redirect(r, "+slave-reconf-sent") {
			busy++
		}
	}
	m.checkEnd(p)
}

func (m *Machine) redirect(r *replica, channel string) bool {
	if !m.follow(&r.node, r.of.promoted.addr) {
		return false
	}
	r.turn, r.sentAt = turnSent, m.now
	m.tellOf(&r.node, Notice, channel, "")
	return true
}

// checkEnd ends a failover when all replicas that can be reached follow the new primary, or when that takes too long: then the
// others are told once more, and nobody waits for them.
func (m *Machine) checkEnd(p *primary) {
	if p.promoted.down {
		return
	}
	late := m.now-p.stepSince > p.failoverTimeout
	for _, r := range p.replicas {
		if r != p.promoted && r.turn != turnDone && !r.down && !late {
			return
		}
	}
	if late {
		m.tellOf(&p.node, Warning, "+failover-end-for-timeout", "")
	}
	m.tellOf(&p.node, Warning, "+failover-end", "")
	m.enter(p, concluding)
	if !late {
		return
	}
	for _, r := range sorted(p.replicas) {
		if r != p.promoted && r.turn == turnWaiting {
			m.redirect(r, "+slave-reconf-sent-be")
		}
	}
}

// conclude gives the name to the promoted replica.
func (m *Machine) conclude(p *primary) { m.switchTo(p, p.promoted.addr, "") }

// switchTo gives a name to the server at another address. The one that had it is watched on as a replica, so that it is told when it
// comes back. role is what the script for clients is told that we were, "" when it knows already.
func (m *Machine) switchTo(p *primary, to Addr, role string) {
	from := p.addr
	m.tellScript(&p.node, Warning, "+switch-master", p.name+" "+m.shown(from)+" "+m.shown(to))
	replicas := []Addr{from}
	for _, r := range sorted(p.replicas) {
		if !r.addr.same(to) && !r.addr.same(from) {
			replicas = append(replicas, r.addr)
		}
	}
	m.reset(p, false)
	p.addr = to
	p.downSince, p.agreedSince = 0, 0
	for _, a := range replicas {
		m.tellOf(&m.addReplica(p, a).node, Notice, "+slave", "")
	}
	m.save()
	if role != "" {
		m.callReconfigScript(p, role, from, to)
	}
}

// callReconfigScript tells the script that reconfigures clients where the primary is.
func (m *Machine) callReconfigScript(p *primary, role string, from, to Addr) {
	if p.clientReconfigScript != "" {
		m.schedule(p.clientReconfigScript, p.name, role, "start", m.host(from), strconv.Itoa(from.Port), m.host(to), strconv.Itoa(to.Port))
	}
}

// reset forgets everything about a primary but its name, address, options and epochs, and with peers the other Sentinels too.
func (m *Machine) reset(p *primary, peers bool) {
	for _, r := range sorted(p.replicas) {
		m.drop(&r.node)
	}
	p.replicas = map[string]*replica{}
	if peers {
		for _, s := range sorted(p.peers) {
			m.drop(&s.node)
		}
		p.peers = map[string]*peer{}
	}
	p.catchUp = catchUp{} // its pause is left to expire, because another Sentinel may have replaced that primary
	m.hangUp(p.link)
	p.link = m.newLink()
	p.promoted, p.forced = nil, false
	m.enter(p, idle)
	p.triedAt = 0 // the next failover need not wait
	p.down, p.agreed, p.killed, p.rebooting = false, false, false, false
	p.leader, p.runID = "", ""
	p.said, p.roleSince = report{role: isPrimary}, m.now
	p.info, p.infoAt = "", 0
}
