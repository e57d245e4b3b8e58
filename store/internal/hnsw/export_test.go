package hnsw

import "slices"

// Search returns the matches of q, nearest first. REQUIRES: the set is not empty.
func (s *Set) Search(q Query) ([]Match, error) {
	c := s.Start(q)
	defer c.Close()
	for done := false; !done; {
		done = c.Step()
	}
	matches, err := c.Matches()
	return slices.Clone(matches), err
}
