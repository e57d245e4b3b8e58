package slot

import "github.com/sextantdb/sextant/store/internal/keyset"

// Keyed is a pointer to a value with an immutable key: a name and its database, which is 0 if there is none.
type Keyed = keyset.Entry

// KeySet is a compact hash table that holds at most one entry per key. The zero value is empty.
type KeySet[E Keyed] = keyset.Set[E]
