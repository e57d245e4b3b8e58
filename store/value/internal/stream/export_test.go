package stream

// AllOwned reports whether each pending entry has its consumer.
func (g *Group) AllOwned() bool { return g.Released() == 0 }
