package node

import (
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/internal/shard"
)

// discardDamagedLoad prepares the node for a full sync after its load has failed with persist.ErrDamaged. That
// includes an error from AOF.Bad, which load returns too.
//
// Until a full sync completes, shard.LoadDamaged is set and n.loading reports true: clients get LOADING, and no save
// point, rewrite or shutdown touches the files. Start can continue as after a successful load.
func (n *Node) discardDamagedLoad() error {
	n.setLoading(shard.LoadDamaged, true)
	n.empty()
	n.migration.clear()
	return n.libraries.replace(nil)
}

// resumePersistence ends the state that discardDamagedLoad began, once the data in memory is authoritative
// and keepFiles has run. It does nothing on any other node.
func (n *Node) resumePersistence() {
	if !n.shard.State().Damaged {
		return
	}
	v := n.cfg.Now()
	if err := n.lastRun.dropProof(v); err != nil {
		n.log.Warn("{error}", zap.Error(err))
	}
	if !n.loadsAOF(v) {
		n.saver.Schedule() // a diskless sync leaves the damaged RDB file in place
	}
	n.setLoading(shard.LoadDamaged, false)
	n.log.Notice("The damaged data has been replaced.")
	err := n.aof.DiscardBadManifest()
	if err == nil && v.AppendOnly {
		err = n.aof.Enable()
	}
	if err != nil {
		n.log.Warn("The append only file cannot be restarted: {error}. Exiting.", zap.Error(err))
		n.finish(1)
	}
}
