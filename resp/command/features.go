package command

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// ErrNoSeries refuses to store a time series in a cluster with a member that could not load it.
const ErrNoSeries resp.Error = "ERR time series need release 0.9.0 or later on every node of the cluster; upgrade or forget the other nodes"

// RefuseLevel returns the error for a command or a data type that needs a higher feature level than the cluster has, or "".
func RefuseLevel(cluster, needed feature.Level) resp.Error {
	release, lacks := cluster.Lacks(needed)
	switch {
	case !lacks:
		return ""
	case cluster == 0:
		return resp.ErrMixedReleases
	case needed == value.TimeSeries.Level():
		return ErrNoSeries
	}
	return resp.Errorf("ERR this feature needs release %s or later on every node of the cluster; upgrade or forget the other nodes", release)
}

// LevelOf returns the feature level that a call with these flags needs.
func (c *Command) LevelOf(flags Flags) feature.Level {
	if flags&NewFormat != 0 {
		return max(c.Level, 1)
	}
	return c.Level
}

// levelHost is a Host that knows the feature level that limits the current call.
type levelHost interface {
	FeatureLevel() feature.Level
}

func (c *Ctx) featureLevel() feature.Level {
	if h, ok := c.Host.(levelHost); ok {
		return h.FeatureLevel()
	}
	if gate, ok := c.Host.(FeatureGate); ok && gate.MixedReleases() {
		return 0
	}
	return feature.Latest
}

// RefuseType returns the error for storing a value that a member of the cluster could not load, or "".
func (c *Ctx) RefuseType(t value.Type) resp.Error {
	if t == value.TimeSeries { // its error has the same text at every level
		return RefuseLevel(max(c.featureLevel(), 1), t.Level())
	}
	return RefuseLevel(c.featureLevel(), t.Level())
}

// FeatureGate is implemented by a Host that may be in a cluster with earlier releases.
type FeatureGate interface {
	// MixedReleases reports whether the current call must not create data that an earlier release cannot load.
	MixedReleases() bool
}

// MixedReleases is the check behind the NewFormat flag, for a handler that needs it only with some arguments. The handler
// then replies with resp.ErrMixedReleases.
func (c *Ctx) MixedReleases() bool { return c.featureLevel() == 0 }

// gateRead makes a cluster of mixed releases refuse a read of a new type, unless one of its keys holds a value of such a type.
// Values that were stored before a member was rolled back therefore stay readable.
func gateRead(run func(*Ctx)) func(*Ctx) {
	return func(c *Ctx) {
		if c.MixedReleases() && !c.namesNewFormat() {
			c.Fail(resp.ErrMixedReleases)
			return
		}
		run(c)
	}
}

func (c *Ctx) namesNewFormat() bool {
	keys, _ := c.Cmd.KeysOf(c.Argv, nil, false)
	return slices.ContainsFunc(keys, func(k KeyRef) bool {
		e, found := c.Txn.Lookup(c.Argv[k.Index], store.NoTouch|store.NoStats)
		return found && e.Type().NewFormat()
	})
}
