package host

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/integration/proc"
)

// Beats come right behind whole multiples of the period, to everybody who hears, and nobody who does not take them holds
// up the others.
func TestPulse(t *testing.T) {
	var p Pulse
	require.NoError(t, p.Start())
	ear, deaf := p.Hear(), p.Hear()
	ended := make(chan struct{})
	go func() { defer close(ended); p.Run() }()
	<-ear // the first may be out of time
	// Under load only some beats are punctual.
	punctual := 0
	proc.Await(t, "beats right after a multiple of the period", func() bool {
		<-ear
		if time.Duration(agent.BootTime())%PulseEvery < PulseEvery/4 {
			punctual++
		}
		return punctual == 3
	})
	require.Len(t, deaf, 1)
	p.Close()
	<-ended
	p.Close()
}
