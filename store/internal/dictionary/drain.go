package dictionary

const (
	// Wasteful dictionaries justify a pass over all values when they take drainBytes plus a drainShare of the data.
	drainBytes, drainShare = 256 << 10, 2048
	// This many superseded dictionaries justify a pass whatever their size, because the IDs are limited.
	drainCount = maxDictionaries / 8
)

// dispensable reports whether the values of d would grow by less than its size without it. They may compress well on their own,
// which only an audit shows. The audit cannot see all of them, because snapshots hold some.
func (d *dictionary) dispensable() bool {
	measured := d.measured.Load()
	audited := measured > 0 && 8*measured >= 7*d.heldBytes()
	return d.wasteful() || audited && d.growth.Load() < d.size()
}

// Drain supersedes an outdated dictionary. It marks the superseded ones that are dispensable, once there are enough of them, and starts
// an audit of the others once they are many. If it reports true, the caller should pass every value to ShouldMove, and replace those
// that it selects. That frees more memory than it takes.
func (c *Codec) Drain(dataBytes int64) bool {
	if d := c.learner.current.Load(); d != c.plain && c.shouldReplace(d) {
		c.learner.restart(c)
	}
	if c.mode.Load() == retaining {
		if values, _, _ := c.Usage(); values == 0 {
			c.mode.CompareAndSwap(retaining, off)
		}
	}
	var dispensable, unaudited []*dictionary
	var waste int64
	for d := range c.all {
		switch {
		case c.held(d) || d.draining.Load():
		case d.dispensable():
			dispensable, waste = append(dispensable, d), waste+d.size()
		case !d.audited.Load():
			unaudited = append(unaudited, d)
		}
	}
	crowded := len(dispensable)+len(unaudited) >= drainCount
	if !crowded && waste < drainBytes+dataBytes/drainShare {
		return false
	}
	for _, d := range dispensable {
		d.draining.Store(true)
	}
	if crowded {
		for _, d := range unaudited {
			d.audited.Store(true)
		}
	}
	return true
}

// ShouldMove reports whether Drain has marked the dictionary of a compressed value. If the dictionary's audit is unfinished, it
// measures the value instead, and returns the work done in bytes.
func (c *Codec) ShouldMove(buf *Buffer, data []byte) (move bool, work int) {
	d, _ := c.split(data)
	if d.draining.Load() {
		return true, 0
	}
	if !d.audited.Load() || d.measured.Load() >= d.heldBytes() {
		return false, 0
	}
	buf.decoded = c.Decode(buf.decoded, data)
	size := len(c.plain.encode(buf, buf.decoded))
	if !worthwhile(size, len(buf.decoded)) {
		size = len(buf.decoded)
	}
	d.growth.Add(int64(size - len(data)))
	d.measured.Add(int64(len(data)))
	return false, len(buf.decoded)
}
