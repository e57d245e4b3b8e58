package housekeep

const (
	shrinkShare    = 512 // a size shrinks if it falls by this fraction in a tick
	maxShrinkTicks = 50  // a longer decline is the workload, and housekeeping must keep up with it
)

// Trend detects a mass deletion from one sample of the data size per tick. One loop owns it.
type Trend struct {
	last  int64
	ticks int // consecutive ticks in which the size shrank
}

// Sample records the size at a tick.
func (t *Trend) Sample(size int64) {
	t.ticks++
	if size >= t.last-t.last/shrinkShare {
		t.ticks = 0
	}
	t.last = size
}

// Shrinking reports whether a mass deletion is in progress.
func (t *Trend) Shrinking() bool { return t.ticks > 0 && t.ticks <= maxShrinkTicks }
