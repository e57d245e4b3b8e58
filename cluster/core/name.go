package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
)

// nameConflict returns why cluster-name keeps this node and the sender of msg apart, or "". Members are exempt, so that a cluster
// can be renamed node by node.
func (m *Machine) nameConflict(msg *bus.Msg, name *string) string {
	if ours := m.cfg.ClusterName; msg.Cluster != m.cluster && name != nil && *name != ours {
		return fmt.Sprintf("the nodes have different values of cluster-name, %q and %.255q", ours, *name)
	}
	return ""
}
