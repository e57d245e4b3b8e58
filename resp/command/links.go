package command

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/value"
)

// seriesHost is a Host that lets a command use the series that compaction rules link to its keys.
type seriesHost interface {
	Reach(key []byte) resp.Error
	RefusesSeries() bool
}

// ErrNoSeries refuses to store a time series in a cluster with a member that could not load it.
const ErrNoSeries resp.Error = "ERR time series need release 0.9.0 or later on every node of the cluster; upgrade or forget the other nodes"

// ErrRuleAcrossSlots refuses a command that would leave the keys of a compaction rule in different slots.
const ErrRuleAcrossSlots = resp.ErrCrossSlot + ". Both series of a compaction rule need one slot: give them a common hash tag or key group"

// Reach makes a linked key usable, or returns the error for the call. A handler calls it before it changes anything. The command
// must have Command.Linked. In a cluster, the key must be in the slot of the series that links to it.
func (c *Ctx) Reach(key []byte) resp.Error {
	if h, ok := c.Host.(seriesHost); ok {
		return h.Reach(key)
	}
	return ""
}

// RefuseType returns the error for storing a value that a member of the cluster could not load, or "".
func (c *Ctx) RefuseType(t value.Type) resp.Error {
	if h, ok := c.Host.(seriesHost); ok && t == value.TimeSeries && h.RefusesSeries() {
		return ErrNoSeries
	}
	if t.NewFormat() && c.MixedReleases() {
		return resp.ErrMixedReleases
	}
	return ""
}

// UsesLinks reports whether a call with a valid arity uses linked keys.
func (c *Command) UsesLinks(argv [][]byte) bool { return c.Linked != nil && c.Linked(argv) }

// WritesSeries reports whether the command needs a cluster whose members all know time series.
func (c *Command) WritesSeries() bool { return c.Group == TimeSeries && c.Flags&Write != 0 }
