package arena

import "time"

// Random lookups in a large data set mostly wait for page table walks, which huge pages shorten. Allocating them on page faults
// would stall requests and make unused memory resident, so chunks are converted in the background once they are full.

const (
	collapseSlack = chunkPages / 64 // pages that a conversion may add to the resident size

	// A chunk that cannot be converted, or is split again, is retried with exponential backoff.
	collapseRetryMin = time.Second
	collapseRetryMax = 10 * time.Minute
)

// collapseState is a chunk's progress towards huge pages. Guarded by Arena.mu.
type collapseState struct {
	done    bool // until pages are discarded
	running bool // Release must skip the chunk
	retryAt time.Time
	backoff time.Duration
}

// Collapse tries to move one full chunk to huge pages, and reports whether there was a candidate. It can block for
// milliseconds, during which the arena stays usable.
func (a *Arena) Collapse(now time.Time) bool {
	a.collapsing.Lock()
	defer a.collapsing.Unlock()
	c := a.beginCollapse(now)
	if c == nil {
		return false
	}
	done := a.collapse(c.addr)
	a.mu.Lock()
	defer a.mu.Unlock()
	backoff := min(max(2*c.collapse.backoff, collapseRetryMin), collapseRetryMax)
	c.collapse = collapseState{done: done, retryAt: now.Add(backoff), backoff: backoff}
	return true
}

func (a *Arena) beginCollapse(now time.Time) *chunk {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.chunks {
		if s := &c.collapse; !s.done && c.nfree <= collapseSlack && !now.Before(s.retryAt) {
			s.running = true
			return c
		}
	}
	return nil
}
