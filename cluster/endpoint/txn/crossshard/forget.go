package crossshard

import (
	"sync"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
)

// finishedUnits collects the Forget requests of one tick. No client waits for them, and each would cost a round trip and a write to
// the home's replicas.
type finishedUnits struct {
	mu     sync.Mutex
	byHome map[bus.NodeID][]txn.ID
}

func (f *finishedUnits) add(home bus.NodeID, id txn.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byHome == nil {
		f.byHome = map[bus.NodeID][]txn.ID{}
	}
	f.byHome[home] = append(f.byHome[home], id)
}

// sendForgets sends one request to each home. If it is lost, the home completes the units by itself.
func (s *Service) sendForgets() {
	s.finished.mu.Lock()
	byHome := s.finished.byHome
	s.finished.byHome = nil
	s.finished.mu.Unlock()
	for home, ids := range byHome {
		s.running.spawn(func() { s.send(home, &txn.Request{Kind: txn.Forget, ID: ids[0], Also: ids[1:]}, s.timeouts().Hold) })
	}
}
