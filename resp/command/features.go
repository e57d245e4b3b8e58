package command

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/feature"
)

// ErrFeatureLevel refuses a command that a member of the cluster could not run or replicate.
const ErrFeatureLevel resp.Error = "ERR this feature needs a release after " + feature.OldestPeer +
	" on every node of the cluster; upgrade or forget the other nodes"

// RefuseAt returns the error for the command in a cluster of the given feature level, or "".
func (c *Command) RefuseAt(cluster feature.Level) resp.Error {
	if cluster < c.Level {
		return ErrFeatureLevel
	}
	return ""
}
