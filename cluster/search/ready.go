package search

// NotReady returns why this node's indexes should keep clients away from it, or "".
//
// Only a build after a load counts, because all nodes build a new definition at once. A primary stays ready while it waits for memory,
// because clients could not reach its keys otherwise. A replica does not, because a rolling update would make it the primary next.
func (s *Service) NotReady(replica bool) string {
	n := s.indexer
	if !replica && (n.isSmall() || n.stalled.Load()) {
		return ""
	}
	for _, x := range n.current.Load().all {
		switch {
		case !x.rebuild || x.complete.Load():
		case replica:
			return "the replica is rebuilding its search indexes"
		default:
			return "the node is rebuilding its search indexes"
		}
	}
	return ""
}
