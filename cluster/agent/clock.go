package agent

import (
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/monoclock"
)

// BootTime is the clock of leases: monotonic, and running on while the machine is suspended. It is also the clock of
// server.Loop.Mono, with which each request checks the lease.
func BootTime() core.Mono { return core.Mono(monoclock.Now()) }
