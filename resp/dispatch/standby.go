package dispatch

import "github.com/sextantdb/sextant/resp"

// FailBlocked answers the clients that wait for keys with err. REQUIRES: not within Run.
func (u *Units) FailBlocked(err resp.Error, nowMs int64) {
	u.w.d.blocked.FailAll(nowMs, err, false)
}

// Reply returns the reply to the last command, in RESP2. It is valid until the next one.
func (r *Replayer) Reply() []byte { return r.out.Bytes() }

// NearLimit reports whether the node exceeds maxmemory by at most a sixteenth. A standby needs that margin, because its source
// exceeds the limit before it evicts, and the evictions arrive after the writes. The tools predict it with capacity.StandbyLimit.
func (r *Replayer) NearLimit() bool { return r.w.d.limits.AdmitsStandbyWrite() }
