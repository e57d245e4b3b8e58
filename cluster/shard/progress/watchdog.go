package progress

// maxWatchdogDoublings bounds the backoff of a Watchdog. Beyond it, repl-timeout usually acts first.
const maxWatchdogDoublings = 6

// Watchdog detects a replication connection that has died without an error, as after a firewall's restart.
type Watchdog struct {
	last      LinkSample
	since     int64 // when last was first seen
	doublings int   // reconnections that have not advanced the offset
}

// LinkSample is the input of a Watchdog.
type LinkSample struct {
	// Starved is true if the replica waits for the network outside a full sync, while a reachable primary reports a later offset.
	Starved  bool
	Received int64 // counts the bytes from the primary
	Offset   int64
}

// Expired reports whether the replica must reconnect. If that brings no data, the primary is only busy, so the timeout doubles.
func (w *Watchdog) Expired(s LinkSample, now, timeout int64) bool {
	if s.Offset != w.last.Offset {
		w.doublings = 0
	}
	if s != w.last {
		w.last, w.since = s, now
	}
	if !s.Starved || now-w.since < timeout<<w.doublings {
		return false
	}
	w.since, w.doublings = now, min(w.doublings+1, maxWatchdogDoublings)
	return true
}
