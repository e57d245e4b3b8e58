package node

import (
	"errors"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
)

// This file tells the cluster machine where this node's copy of the data stands.

// peekPosition returns where the data files end, or nil. An AOF omits PINGs, so it may end before finalOffset.
func (n *Node) peekPosition(v *Values, finalOffset int64) *shard.Position {
	var at *rdb.Replication
	var err error
	if n.loadsAOF(v) {
		if at, err = n.aof.PeekPosition(); at != nil {
			at.Offset = max(at.Offset, finalOffset)
		}
	} else {
		at, err = n.loader.PeekPosition(v.Path(v.DBFilename))
	}
	if err != nil { // the load reports it
		return nil
	}
	return positionOf(at)
}

func positionOf(at *rdb.Replication) *shard.Position {
	if at == nil {
		return nil
	}
	id, _ := bus.ParseNodeID(at.ID)
	marker := journal.ParseMarker(at.Marker)
	return &shard.Position{ID: id, Offset: marker.Limit(at.Offset), Marker: shardMarker(marker)}
}

// canReplace reports whether err means damaged data files that another node of the shard may be able to replace.
func (n *Node) canReplace(err error) bool {
	v := n.mode.view()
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
func (n *Node) loadOrAwaitCopy() (shard.Loaded, error) {
	loaded, err := n.load()
	if !n.canReplace(err) {
		return loaded, err
	}
	n.log.Warn("The data files are damaged: {error}. This node serves no data until it has copied another node of its shard. "+
		"If the shard has no other copy, stop this node and repair the files.", zap.Error(err))
	return shard.Loaded{}, n.discardDamagedLoad()
}
