package session

import (
	"errors"
	"io/fs"
	"time"
)

// deniedFor is how long the storage may deny access, as it does between the expiry of credentials and their renewal.
const deniedFor = 5 * time.Minute

// Rejections decides when a tool that keeps running gives up. A node that has just started can reject what it accepts a moment
// later, so one rejection is not enough. The zero value is ready to use, and one goroutine owns it.
type Rejections struct {
	// Of the current series. The limit is 0 if there is none.
	since time.Time
	limit time.Duration
}

// Final takes the result of each attempt. It reports whether the nodes have rejected all attempts for permanentAfter, or the storage
// for deniedFor. An attempt that returns only on an error must call Progress.
func (r *Rejections) Final(err error) bool {
	limit := permanentAfter
	if _, storage := errors.AsType[*fs.PathError](err); storage && errors.Is(err, fs.ErrPermission) {
		limit = deniedFor
	} else if !RejectedCommand(err) {
		r.Progress()
		return false
	}
	if r.limit != limit {
		r.since, r.limit = time.Now(), limit
	}
	return time.Since(r.since) > limit
}

// Progress ends the current series.
func (r *Rejections) Progress() { r.limit = 0 }
