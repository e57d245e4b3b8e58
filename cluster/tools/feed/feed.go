// Package feed is the client of the archive feed. It reads the committed journals of all shards through failovers and slot moves,
// and yields their effects in consistent cuts. Package cut makes the decisions, and package feedserver is the node's side. This
// package does not know where the effects are stored.
package feed

import (
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// See package cut.
type (
	Tick     = cut.Tick
	Position = cut.Position
	Effect   = cut.Effect
	GapError = cut.GapError
)

// See package cut.
const (
	Write     = cut.Write
	Keyspace  = cut.Keyspace
	Library   = cut.Library
	KeyGroups = cut.KeyGroups
)

// TickAt returns the tick that contains t.
func TickAt(t time.Time) Tick { return cut.TickAt(t) }

// Cluster says how to reach the source.
type Cluster struct {
	Seeds []string // node ports
	Opts  *session.Options
}

// remote returns a client that has no address yet.
func (c Cluster) remote() *session.Remote {
	return &session.Remote{Opts: c.Opts, SilenceLimit: silenceLimit}
}

const (
	queryTimeout = 2 * time.Second
	readTimeout  = time.Minute // a read also ends when its shard has another primary
	// silenceLimit replaces a connection that a firewall has forgotten.
	silenceLimit  = 5 * time.Second
	retryInterval = 50 * time.Millisecond
)
