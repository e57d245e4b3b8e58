package crossshard

import (
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
)

// idleTick is the interval of ticks while no unit is in progress. Frequent ticks would double the CPU time of an idle node.
const idleTick = time.Second

// keepTime gives the participant its ticks.
func (s *Service) keepTime() {
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		select {
		case <-s.lifetime.Done():
			return
		case <-s.resume:
			s.term.Load().do((*txn.Participant).Resume)
		case <-s.active:
			tick.Reset(s.timeouts().Retry())
		case <-tick.C:
			s.idle.Store(true) // before the checks, so that work which arrives during them ends it
			timeouts := s.timeouts()
			busy := s.term.Load().tick(timeouts)
			s.listeners.expire()
			s.sendForgets()
			if busy {
				s.idle.Store(false)
				tick.Reset(timeouts.Retry())
			} else {
				tick.Reset(coalesce.Next(idleTick))
			}
		}
	}
}

// needTicks resumes frequent ticks. Call it after adding work that has a time limit.
func (s *Service) needTicks() {
	if s.idle.CompareAndSwap(true, false) {
		signal(s.active)
	}
}
