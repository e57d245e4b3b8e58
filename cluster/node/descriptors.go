package node

import (
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/resp/server"
)

const (
	freeFiles    = 32 // the part of process.BaseFiles that stays free for files opened later
	consoleFiles = 64 // connections to http-port, and from the console to members; up to 24 for keyspace events can use freeFiles
	plannedPeers = 8  // cluster size assumed for maxclients; spareFiles follows the real one
)

// reservedFiles returns the number of descriptors that maxclients must leave to the node. It does not depend on maxmemory, which
// can change while the loops stay.
func reservedFiles(v *config.Values) int64 {
	return int64(process.BaseFiles + mostLoops(v)*filesPerLoop(v) + socketFiles(v, plannedPeers))
}

// spareFiles returns the number of descriptors that the node may still need.
func (n *node) spareFiles() int {
	peers := 0
	if v := n.mode.View(); v != nil {
		peers = len(v.Nodes) - 1
	}
	return freeFiles + max(socketFiles(n.cfg.Now(), peers)-int(n.mode.BusConnections()), 0)
}

// socketFiles returns the most descriptors that the bus and the console use.
func socketFiles(v *config.Values, peers int) (files int) {
	if v.ClusterEnabled {
		files += link.Descriptors(peers)
	}
	if v.HTTPPort != 0 {
		files += consoleFiles
	}
	return files
}

// filesPerLoop includes the descriptor that server.Options.Adaptive takes.
func filesPerLoop(v *config.Values) int {
	if exactLoops(v) == 0 && mostLoops(v) > 1 {
		return server.FilesPerLoop + 1
	}
	return server.FilesPerLoop
}
