package dispatch

// Throttle implements command.Throttler.
func (f face) Throttle() (release func()) {
	if f.c.Throttled() {
		return nil
	}
	f.c.Throttle()
	return func() { f.c.Do(f.c.Unthrottle) }
}
