package host

import (
	"sync"
	"time"
)

// PulseEvery is the time between two pulses.
const PulseEvery = 100 * time.Millisecond

// Pulse is the clock of what the node does ten times a second: its cron, replication's, the agent's look at the data.
// One timer wakes them all at once, and the event loops' ticks come at the same instant (poller.setHz): an idle node
// pays for each time a thread wakes up, whatever it then does. Like those of a time.Ticker its beats are dropped by who
// is behind.
type Pulse struct {
	metronome
	ears []chan time.Time // immutable once Run runs
	firm []func()         // the same; see Call
	end  sync.Once
}

// Hear returns a channel of beats. Before Run.
func (p *Pulse) Hear() <-chan time.Time {
	ear := make(chan time.Time, 1)
	p.ears = append(p.ears, ear)
	return ear
}

// Call has Run itself call f at each beat, for what is done in a moment and never waits: no other goroutine wakes up. Before
// Run.
func (p *Pulse) Call(f func()) { p.firm = append(p.firm, f) }

// Run beats until Close.
func (p *Pulse) Run() {
	for p.wait() {
		for _, f := range p.firm {
			f()
		}
		now := time.Now()
		for _, ear := range p.ears {
			select {
			case ear <- now:
			default:
			}
		}
	}
}

// Close ends Run. Any goroutine.
func (p *Pulse) Close() { p.end.Do(p.stop) }
