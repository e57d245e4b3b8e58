package lua

// Detached returns an engine with the options of e, and without scripts or libraries.
func (e *Engine) Detached() *Engine { return New(e.o) }
