//go:build !linux

package host

import (
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
)

// metronome waits for whole multiples of PulseEvery on the agent's clock.
type metronome struct {
	timer *time.Timer
	over  chan struct{}
}

func (m *metronome) Start() error {
	m.timer, m.over = time.NewTimer(0), make(chan struct{})
	return nil
}

// wait returns false after stop.
func (m *metronome) wait() bool {
	m.timer.Reset(PulseEvery - time.Duration(agent.BootTime())%PulseEvery)
	select {
	case <-m.timer.C:
		return true
	case <-m.over:
		return false
	}
}

func (m *metronome) stop() {
	if m.over != nil {
		close(m.over)
	}
}
