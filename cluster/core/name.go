package core

import (
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/bus"
)

// nameConflict returns why cluster-name keeps this node and the sender of msg apart, or "". Members are exempt, so that a cluster
// can be renamed node by node. An earlier release sends no name; the domain of its host name stands in for it during an upgrade.
func (m *Machine) nameConflict(msg *bus.Msg, name *string, host string) string {
	_, ourDomain, _ := strings.Cut(m.me.row.Host, ".")
	_, theirDomain, _ := strings.Cut(host, ".")
	switch ours := m.cfg.ClusterName; {
	case msg.Cluster == m.cluster:
	case name != nil && *name != ours:
		return fmt.Sprintf("the nodes have different values of cluster-name, %q and %.255q", ours, *name)
	case name == nil && ours != "" && ourDomain != "" && theirDomain != "" && ourDomain != theirDomain:
		return fmt.Sprintf("%.255q has no cluster-name, and is not in the domain %s", host, ourDomain)
	}
	return ""
}

// refuseByName answers a MEET that has a name conflict, and reports whether it did.
func (m *Machine) refuseByName(msg *bus.Msg, b *bus.Meet) bool {
	conflict := m.nameConflict(msg, b.ClusterName, b.Row.Host)
	if conflict != "" {
		m.refuse("meet", conflict)
		m.send(msg.From, &bus.MeetAck{Row: m.me.row, Tok: b.Tok, Refuse: conflict})
	}
	return conflict != ""
}
