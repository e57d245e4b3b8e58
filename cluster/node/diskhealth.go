package node

import (
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/diskhealth"
)

func (n *node) newDiskMonitor() *diskhealth.Monitor {
	stateDir := "" // the state file stays where it is after CONFIG SET dir
	if v := n.cfg.Now(); v.ClusterEnabled {
		stateDir = filepath.Dir(v.Path(v.ClusterConfigFile))
	}
	return diskhealth.New(diskhealth.Options{
		Calls: &n.diskCalls,
		Settings: func() diskhealth.Settings {
			v := n.cfg.Now()
			s := diskhealth.Settings{NodeTimeout: clustermode.NodeTimeout(v), StateDir: stateDir}
			// A standalone server needs no disk for an election, and a hung probe would keep its process from ending.
			if v.ClusterEnabled && (v.AppendOnly || len(v.Save) > 0) {
				s.DataDir = filepath.Clean(v.Dir)
			}
			return s
		},
		Stalled: func(dir string, age time.Duration) {
			n.log.Warn("The disk is stalled: a call in {dir} has not returned for {elapsed_ms} ms.", zap.String("dir", dir), zap.Int64("elapsed_ms", age.Milliseconds()))
		},
		Recovered: func() { n.log.Notice("The disk answers again.") },
	})
}
