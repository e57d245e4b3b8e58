// Package protocol holds the pure part of atomic slot migration.
package protocol

import (
	"errors"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

// Reasons for which a job fails.
var (
	ErrDemoted  = errors.New("the node is no longer a primary")
	ErrFlushed  = errors.New("the data set was flushed or reloaded")
	ErrReassign = errors.New("the slots were reassigned or opened by another command")
	ErrNoTarget = errors.New("the target is not a primary of this cluster")
)

// Unsupported explains why the cluster cannot migrate atomically, or returns "".
func Unsupported(v *topology.View) resp.Error {
	switch {
	case v.SlotVer == 0:
		return "TRYAGAIN Atomic slot migration needs voters, which are chosen when all slots are assigned."
	case v.Protocol < int(bus.Protocol2) && !v.VotersSettled: // for example just after the cluster was created
		return "TRYAGAIN Atomic slot migration is unavailable until the voter configuration has settled."
	case v.Protocol < int(bus.Protocol2):
		return "ERR Atomic slot migration needs cluster protocol 2. Upgrade or forget all nodes of release 0.1.0."
	}
	return ""
}
