package persist

import "time"

// steadyClock counts seconds for timeouts. It equals Unix time at its origin, and ignores later steps of the wall clock.
type steadyClock struct{ origin time.Time }

func (c steadyClock) seconds(now time.Time) int64 { return c.origin.Add(now.Sub(c.origin)).Unix() }
