package commit

// floor follows the newest sampled write that is committed. Under load the last write never is, so one earlier
// sample is kept until it commits.
type floor struct{ committed, pending int64 }

// Floor returns core.Local.Floor, the offset below which a restarted primary's data files must not end. lastWrite is
// journal.Stream.LastWrite. Call it periodically.
func (s *State) Floor(lastWrite int64) int64 {
	if !s.set.holding || lastWrite < 0 {
		return lastWrite // in async mode, only a clean shutdown keeps the incarnation
	}
	safe := max(s.set.acked, 0)
	if s.fsync && s.disk.Enabled {
		safe = min(safe, s.disk.Durable)
	}
	switch f := &s.floor; {
	case lastWrite < f.pending: // a new history
		*f = floor{pending: lastWrite}
	case lastWrite <= safe:
		*f = floor{lastWrite, lastWrite}
	case f.pending <= safe:
		*f = floor{f.pending, lastWrite}
	}
	return s.floor.committed
}
