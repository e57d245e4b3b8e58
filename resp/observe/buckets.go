package observe

// Distribution is a command's execution time as a cumulative histogram.
type Distribution struct {
	Command string
	Count   uint64
	Seconds float64
	AtMost  map[float64]uint64 // calls by upper bound in seconds
}

// Distributions returns the histograms of all commands that have run, or none if tracking is off. The bounds are in seconds,
// ascending and at most 1. A call within 1% below a bound may count toward the next.
func (c *Commands) Distributions(bounds []float64) (all []Distribution) {
	if !c.tracking.Load() {
		return nil
	}
	for id, name := range c.names {
		h := c.Latency(id)
		if h == nil {
			continue
		}
		d := Distribution{Command: name, Count: uint64(h.Count()), Seconds: float64(c.Stat(id).Micros) / 1e6, AtMost: map[float64]uint64{}}
		cell, calls := 0, uint64(0)
		for _, bound := range bounds {
			for ; cell < cellCount && float64(highest(cell)) <= bound*1e9; cell++ {
				calls += uint64(h.at(cell))
			}
			d.AtMost[bound] = calls
		}
		all = append(all, d)
	}
	return all
}
