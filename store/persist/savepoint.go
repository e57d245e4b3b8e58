package persist

// SavePoint asks for a background save once this many changes are older than this many seconds.
type SavePoint struct {
	Seconds int64
	Changes int64
}

// retryDelaySeconds is how long a failed background save is not tried again by itself.
const retryDelaySeconds = 5

// SaveState is what a decision to save depends on. Times are Unix seconds, as Redis compares them.
type SaveState struct {
	Dirty      int64 // changes since the last save
	LastSave   int64 // when the last save ended well, or the start of the process
	LastTry    int64 // when the last background save began; 0: never
	LastFailed bool  // it did not end well
}

// Due says whether a background save should begin now, and because of which point: the first
// in the order of the configuration whose changes have been reached and whose seconds have
// passed. After a failure it waits until more than retryDelaySeconds have passed since that try.
func Due(points []SavePoint, s SaveState, nowUnix int64) (SavePoint, bool) {
	if !mayTry(s, nowUnix) {
		return SavePoint{}, false
	}
	for _, p := range points {
		if s.Dirty >= p.Changes && nowUnix-s.LastSave > p.Seconds {
			return p, true
		}
	}
	return SavePoint{}, false
}

// mayTry is the part of Due that also holds for a scheduled save.
func mayTry(s SaveState, nowUnix int64) bool {
	return !s.LastFailed || nowUnix-s.LastTry > retryDelaySeconds
}

// mustRetry reports whether a save is needed although no save point is due. After a failure the node refuses writes, so no
// further changes would bring one about.
func mustRetry(points []SavePoint, s SaveState) bool { return s.LastFailed && len(points) > 0 }
