package node

import (
	"errors"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/persist"
)

// canReplace reports whether err means damaged data files that another node of the shard may be able to replace.
func (n *node) canReplace(err error) bool {
	v := n.mode.View()
	if v == nil || !errors.Is(err, persist.ErrDamaged) {
		return false
	}
	for i := range v.Nodes {
		if i != v.Me && v.Nodes[i].Shard == v.Shard && !v.Rec.IsZero() {
			return true
		}
	}
	return false
}

// loadOrAwaitCopy loads the data files. If they are damaged, the node waits for a full sync instead.
func (n *node) loadOrAwaitCopy() (shard.Loaded, error) {
	loaded, err := n.load()
	if !n.canReplace(err) {
		return loaded, err
	}
	n.log.Warn("The data files are damaged: {error}. This node serves no data until it has copied another node of its shard. "+
		"If the shard has no other copy, stop this node and repair the files.", zap.Error(err))
	return shard.Loaded{}, n.discardDamagedLoad()
}

// discardDamagedLoad prepares the node for a full sync after its load has failed with persist.ErrDamaged. That
// includes an error from AOF.Bad, which load returns too.
//
// Until a full sync completes, shard.LoadDamaged is set and n.loading reports true: clients get LOADING, and no save
// point, rewrite or shutdown touches the files. Start can continue as after a successful load.
func (n *node) discardDamagedLoad() error {
	n.setLoading(shard.LoadDamaged, true)
	n.empty()
	n.migration.clear()
	return n.libraries.replace(nil)
}

// resumePersistence ends the state that discardDamagedLoad began, once the data in memory is authoritative
// and the damaged files are kept. It does nothing on any other node.
func (n *node) resumePersistence() {
	if !n.shard.State().Damaged {
		return
	}
	if err := n.files.ReplaceDamaged(func() { n.setLoading(shard.LoadDamaged, false) }); err != nil {
		n.log.Warn("The append only file cannot be restarted: {error}. Exiting.", zap.Error(err))
		n.finish(1)
	}
}

// damageFindings tells a node that waits for a copy from one that is loading. Clients get LOADING from both.
func damageFindings(state *shard.State) []health.Finding {
	if !state.Damaged {
		return nil
	}
	f := health.DataDamaged.Findingf("", "its data files are damaged")
	f.Advice = health.RepairAdvice
	return []health.Finding{f}
}
