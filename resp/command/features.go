package command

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
