package store

import "time"

// CollapsePages tries to move a few megabytes of the keyspace to huge pages, and reports whether there may be more. It takes no
// stripe but can block for milliseconds, so event loops must not call it.
func (s *Store) CollapsePages(now time.Time) bool { return s.arena.Collapse(now) }
