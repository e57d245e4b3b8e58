package node

import (
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/host"
)

// collapseBudget is the time after which a pulse starts no further conversion to huge pages.
const collapseBudget = host.PulseEvery / 5

// collapsePages moves the keyspace to huge pages until the node stops.
func (n *node) collapsePages(step <-chan time.Time) {
	for {
		select {
		case <-n.quit:
			return
		case <-step:
		}
		for start, more := time.Now(), n.cfg.Now().HugePages; more && time.Since(start) < collapseBudget; {
			more = n.store.CollapsePages(start)
		}
	}
}
