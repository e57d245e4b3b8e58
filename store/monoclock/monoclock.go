// Package monoclock reads the clock of leases and event loops. It never steps, and it advances while the machine sleeps. Go's
// monotonic clock stops during sleep, so a primary's lease would outlive the promises of its voters.
package monoclock

// Now returns nanoseconds since an arbitrary time before the process started.
func Now() int64 {
	ts, err := read()
	if err != nil {
		panic("monoclock: " + err.Error()) // every supported system has the clock
	}
	return ts.Nano()
}
