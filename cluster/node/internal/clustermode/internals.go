package clustermode

import (
	"net"

	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
)

// Internals are the components that the tests of a whole node observe or drive. The server does not use them.
type Internals struct {
	Agent           *agent.Agent
	Bus             *link.Net
	BusListeners    []net.Listener
	Ledger          *migrate.Ledger
	Groups          *registry.Service
	LocalReport     func() core.Local
	FormationSubmit func(core.Admin) core.AdminReply
}

// InternalsForTest must be called after Attach.
func (c *Mode) InternalsForTest() Internals {
	return Internals{
		Agent: c.agent.Agent, Bus: c.wire.net, BusListeners: c.wire.listeners, Ledger: c.ledger, Groups: c.groups,
		LocalReport: c.localReport, FormationSubmit: c.formation.submit,
	}
}
