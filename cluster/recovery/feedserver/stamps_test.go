package feedserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func TestAnEmptiedShardRefusesAHandoffUntilItIsArchived(t *testing.T) {
	for name, end := range map[string]func(*Service){
		"archived":         func(s *Service) { s.mu.drain.archived(1) },
		"without a reader": func(*Service) { time.Sleep(drainTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			keys, err := store.New(store.Options{Databases: 1})
			require.NoError(t, err)
			synctest.Test(t, func(t *testing.T) {
				s, _ := newPrimary()
				transit := new(topology.Transit)
				s.deps.Store = keys
				s.deps.Transit = func() *topology.Transit { return transit }
				s.deps.Groups = func() (*slot.Groups, uint64) { return nil, 0 }
				source := encode(&cut.Mark{Shard: "source"})
				_, err := s.RecordHandoff(false, source)
				require.NoError(t, err)

				emptied := primaryView()
				emptied.SlotVer, emptied.Nodes[0].SlotCount = 1, 0
				s.SetView(emptied)
				_, err = s.RecordHandoff(false, source)
				require.ErrorIs(t, err, errDraining)

				end(s)
				join, err := s.RecordHandoff(false, source)
				require.NoError(t, err)
				require.NotEmpty(t, join)
			})
		})
	}
}
