package session

import (
	"errors"
	"io/fs"
	"time"
)

// Rejections decides when a tool that keeps running gives up. A node that has just started can reject what it accepts a moment
// later, so one rejection is not enough. The zero value is ready to use, and one goroutine owns it.
type Rejections struct {
	first, last time.Time // of the current series
}

// Final takes the result of each attempt. It reports whether the nodes or the storage have rejected all attempts for
// permanentAfter.
func (r *Rejections) Final(err error) bool {
	_, storage := errors.AsType[*fs.PathError](err)
	if rejected := RejectedCommand(err) || storage && errors.Is(err, fs.ErrPermission); !rejected {
		*r = Rejections{}
		return false
	} else if time.Since(r.last) > ReplyTimeout { // the attempt has worked for a while
		r.first = time.Now()
	}
	r.last = time.Now()
	return r.last.Sub(r.first) > permanentAfter
}
