package command

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
)

// FeatureGate is implemented by a Host that may be in a cluster with earlier releases.
type FeatureGate interface {
	// MixedReleases reports whether the current call must not create data that an earlier release cannot load.
	MixedReleases() bool
}

// MixedReleases is the check behind the NewFormat flag, for a handler that needs it only with some arguments. The handler
// then replies with resp.ErrMixedReleases.
func (c *Ctx) MixedReleases() bool {
	gate, ok := c.Host.(FeatureGate)
	return ok && gate.MixedReleases()
}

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
