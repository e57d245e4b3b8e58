package store

// Content is a set of the kinds of data that need a newer file format. A store has a kind from its first use until all is flushed.
type Content uint32

// The kinds of Content.
const (
	ExpiringFields  Content = 1 << iota // of hashes
	ExpiringMembers                     // of sets
	BlessedKeys                         // only while there is such a key
)

// noteContent records that the store has c. REQUIRES: the stripe of the key that has it is locked.
func (s *Store) noteContent(c Content) {
	if Content(s.content.Load())&c != c { // a write would take the cache line from the other cores
		s.content.Or(uint32(c))
	}
}
