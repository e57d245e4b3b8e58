package shape

import (
	"github.com/sextantdb/sextant/cluster/core"
)

const (
	// settleTime is how long a step must remain the next one before it starts. Gossip arrives meanwhile.
	settleTime = 500 * core.Millisecond
	// patientTimeouts replaces it, in node timeouts, for a step whose cause may pass by itself.
	patientTimeouts = 2
	// silentTimeouts replaces it for forgetSilent.
	silentTimeouts = 20
	// maxRetryDoublings bounds the delay before a step is repeated.
	maxRetryDoublings = 7
)

// Machine decides when a node starts and cancels its steps. The zero value is ready to use. One goroutine owns it.
type Machine struct {
	next  string // the text of the step that this node is about to start
	since core.Mono

	started  string // the text of the step that it has started last
	attempts int    // at that step
}

// Start returns the step that this node should claim and perform now, or nil. REQUIRES: none of its steps is running.
func (m *Machine) Start(p *Plan, now, nodeTimeout core.Mono) *Step {
	s := p.step
	if s == nil || s.Kind != Wait && s.Text != m.started {
		m.attempts = 0
	}
	if !p.ready || !s.Actor.Myself {
		m.next = ""
		return nil
	}
	if m.next != s.Text {
		m.next, m.since = s.Text, now
	}
	delay := settleTime << min(m.attempts, maxRetryDoublings)
	if s.patient {
		delay = max(delay, patientTimeouts*nodeTimeout)
	}
	if s.silent {
		delay = max(delay, silentTimeouts*nodeTimeout)
	}
	if now-m.since < delay {
		return nil
	}
	m.next, m.started, m.attempts = "", s.Text, m.attempts+1
	return s
}

// Cancels reports whether a claimed step must end early.
func (p *Plan) Cancels(s *Step) bool {
	r := &p.Record
	return r.Holder != s.Actor.ID.String() || r.Manual || s.superseded(r) || !s.urgent && p.step != nil && p.step.urgent
}

// Confirms reports whether s is still the next step. A claim takes time, in which a node may have failed.
func (p *Plan) Confirms(s *Step) bool { return !p.Cancels(s) && p.step != nil && p.step.Text == s.Text }
