package commit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWhichWritesWaitForTheWindow(t *testing.T) {
	const acked, size = 10, minWindowBytes
	pipelined, large := Write{Previous: acked + 1, Bytes: 100}, Write{Previous: acked, Bytes: size, Large: true}
	for name, c := range map[string]struct {
		lag     int64
		write   Write
		change  func(*State)
		delayed bool
	}{
		"a pipeline within the window":     {lag: size - 100, write: pipelined},
		"a pipeline beyond it":             {lag: size - 99, write: pipelined, delayed: true},
		"a large write has twice the room": {lag: 2 * size, write: large},
		"a large write beyond that":        {lag: 2*size + 1, write: large, delayed: true},
		"a small write of another client":  {lag: 100 * size, write: Write{Previous: acked, Bytes: 100}},
		"a primary that commits alone":     {lag: 100 * size, write: large, change: func(s *State) { s.Require(Requirement{Token: 2}) }},
		"a demoted primary":                {lag: 100 * size, write: large, change: (*State).Follow},
		"an async primary":                 {lag: 100 * size, write: large, change: (*State).EndHold},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := strictPrimary(memberA)
			s.SetReplica(Replica{Member: memberA, Applied: acked})
			s.Advance()
			j.offset.Store(acked + c.lag)
			if c.change != nil {
				c.change(s)
			}
			_, delayed := s.Delays(c.write)
			require.Equal(t, c.delayed, delayed)
		})
	}
}

func TestDelayedWritesAreRetriedAtTheEarliestGoal(t *testing.T) {
	s, j := strictPrimary(memberA)
	j.offset.Store(100)
	for _, until := range []int64{80, 50, 90} {
		s.AwaitWindow(until, func() {})
	}
	require.EqualValues(t, 100, j.NeededOffset(), "a member that delays them can become late")
	s.SetReplica(Replica{Member: memberA, Applied: 49})
	require.Empty(t, s.Advance().Done)
	s.SetReplica(Replica{Member: memberA, Applied: 50})
	require.Len(t, s.Advance().Done, 1)
	s.AwaitWindow(90, func() {})
	require.Equal(t, 1, s.Waiters())
}

// The link delivers at a fixed rate, and its acknowledgements take a round trip.
func TestPipelineFillsTheLinkWithoutMakingItsReplicaLate(t *testing.T) {
	const step, length = time.Millisecond, 10 * time.Second
	for name, c := range map[string]struct {
		bytesPerStep, value int64
		roundTrip           int // in steps
	}{
		"slow link, large values": {3 << 10, 1 << 20, 2},
		"slow link, small values": {3 << 10, 1 << 10, 2},
		"fast and distant link":   {100 << 10, 16 << 10, 80},
	} {
		t.Run(name, func(t *testing.T) {
			s, j := strictPrimary(memberA)
			received := []int64{j.Offset()}
			for now := time.Duration(0); now < length; now += step {
				for {
					if _, delayed := s.Delays(Write{Previous: j.Offset(), Bytes: c.value, Large: true}); delayed {
						break
					}
					j.offset.Add(c.value)
					j.Need()
				}
				received = append(received, min(received[len(received)-1]+c.bytesPerStep, j.Offset()))
				reported := received[max(len(received)-1-c.roundTrip, 0)]
				s.SetReplica(Replica{Member: memberA, Received: reported, Applied: reported - (reported-received[0])%c.value})
				s.Advance()
				if now%(100*step) == 0 {
					require.Zero(t, s.Report(now).Late)
				}
				lag, _ := s.Lag()
				require.LessOrEqual(t, lag, c.bytesPerStep*int64(s.set.required.AckTimeout/step))
			}
			require.Greater(t, j.Offset(), c.bytesPerStep*int64(length/step)*9/10)
		})
	}
}
