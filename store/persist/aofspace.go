package persist

import (
	"fmt"
	"math"
	"sync/atomic"
)

// This file starts a rewrite early if the disk is too small for the growth that the directives allow.

const (
	// NoSpaceLimit is the argument of LimitSize if the directives alone decide.
	NoSpaceLimit = math.MaxInt64
	// A rewrite for space must follow a growth of 1/leastGrowthShare, and of leastGrowthBytes.
	leastGrowthShare = 4
	leastGrowthBytes = 1 << 20
)

// LeastGrown returns the size from which an AOF with a base of that size is worth a rewrite for space.
func LeastGrown(base int64) int64 { return base + max(base/leastGrowthShare, leastGrowthBytes) }

// AOFCrowded reports a rewrite for lack of space.
type AOFCrowded struct {
	notice
	Bytes int64
}

func (e AOFCrowded) String() string {
	return fmt.Sprintf("Starting an automatic rewrite of the AOF at %d bytes, because the disk has little free space", e.Bytes)
}

// spaceLimit is the size at which the disk calls for a rewrite.
type spaceLimit struct {
	limit     int64 // guarded by AOF.mu; see LimitSize
	rewritten int64 // guarded by AOF.mu; the size of the last base that this process has written, or 0

	alarm   atomic.Int64  // the size at which a write signals reached; NoSpaceLimit after that
	reached chan struct{} // capacity 1
}

// LimitSize makes Cron start a rewrite at that size, unless automatic rewrites are off.
func (a *AOF) LimitSize(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.space.limit = bytes
	a.space.arm()
}

// LimitReached receives a value when Cron should run at once, because fast writers can fill a small disk between two of its calls.
func (a *AOF) LimitReached() <-chan struct{} { return a.space.reached }

// due returns the size from which a rewrite is due. It does not rely on the limit alone, which comes from an estimate of the next
// base. REQUIRES: AOF.mu.
func (l *spaceLimit) due() int64 { return max(l.limit, LeastGrown(l.rewritten)) }

// arm must follow a change of due. REQUIRES: AOF.mu.
func (l *spaceLimit) arm() { l.alarm.Store(l.due()) }

// grown follows each write.
func (l *spaceLimit) grown(size int64) {
	if size < l.alarm.Load() {
		return
	}
	l.alarm.Store(NoSpaceLimit)
	select {
	case l.reached <- struct{}{}:
	default:
	}
}
