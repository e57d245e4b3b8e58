package commit

import "time"

// In async mode no reply waits for the in-sync set, but waits for Committed do.

// awaitsMembers reports whether an async primary can tell the acknowledgements of its in-sync set from others.
func (s *State) awaitsMembers() bool { return s.set.required.Token != 0 }

// survivesFailover reports whether every replica that may succeed an async primary has acknowledged offset.
func (s *State) survivesFailover(offset int64) bool {
	if s.awaitsMembers() {
		return s.membersBehind(offset) == 0
	}
	return s.quorum.reached(s.replicas, offset)
}

// delayingWaits returns Report.Slow and Report.Late for the pending waits. A wait is timed from the first
// call that sees it. A Background wait is timed again whenever the slowest member advances.
func (s *State) delayingWaits(now time.Duration) (slow, late uint64) {
	if !s.awaitsMembers() {
		return 0, 0
	}
	for _, w := range s.waiters {
		if w.Goal.Level&Committed == 0 {
			continue
		}
		offset := w.Goal.Offset
		if w.Goal.Level&Background != 0 {
			offset = min(offset, s.ackedByAll()+1)
		}
		if w.demand == nil || offset > w.demand.offset {
			w.demand = &sample{now, offset}
			continue
		}
		if now-w.demand.at >= s.set.required.slowAfter() {
			slow |= s.membersBehind(offset)
		}
		if now-w.demand.at >= s.set.required.AckTimeout {
			late |= s.membersBehind(offset)
		}
	}
	return slow, late
}
