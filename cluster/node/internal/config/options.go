package config

const protectedModeName = "protected-mode"

// LoadOptions adapt loading to the compat image.
type LoadOptions struct {
	// Unprotected makes "no" the default of protected-mode. A cluster node ignores it, because it would open the bus.
	Unprotected bool
	// Prepare, if set, runs after parsing and before any file is created.
	Prepare func(*Config, *Values) error
}

func (o LoadOptions) apply(c *Config, v *Values) error {
	c.unprotected = o.Unprotected && !v.ClusterEnabled && !c.Sentinel
	if c.unprotected && !c.named[protectedModeName] {
		v.ProtectedMode = false
		c.Warnings = append(c.Warnings, "Protected mode is off by default in this image. Unless a password is set, any client that reaches the port has full access.")
	}
	if o.Prepare == nil {
		return nil
	}
	if err := o.Prepare(c, v); err != nil {
		return &FatalError{"Fatal error, " + err.Error() + "\n", err}
	}
	return nil
}
