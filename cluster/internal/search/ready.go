package search

// NotReady returns why this node's indexes should keep clients away from it, or "".
//
// A new definition does not count, because all nodes build it at once. A primary stays ready while its own clients outpace the linking
// of vectors, and while it waits for memory, because they could not reach its keys otherwise. A replica is not ready in either case,
// because a rolling update would make it the primary next.
func (s *Service) NotReady(replica bool) string {
	n := s.indexer
	if !replica && (n.isSmall() || n.stalled.Load()) {
		return ""
	}
	for _, x := range n.current.Load().all {
		complete := x.complete.Load()
		switch behind := !x.isBuilt() || x.Linked() < 1; {
		case behind && !complete && x.rebuild && replica:
			return "the replica is rebuilding its search indexes"
		case behind && !complete && x.rebuild:
			return "the node is rebuilding its search indexes"
		case behind && complete && replica:
			return "the replica has not linked its new vectors yet"
		}
	}
	return ""
}
