// Package shared keeps the ACL users, function libraries and settings that all nodes of a cluster have in common. It owns their
// replication and their file. It does not know what the values mean, or how messages travel.
//
// The state is one register, changed with CASPaxos. Every member is an acceptor, and a quorum is a quorum of the cluster's voters.
// A proposer also waits for every member that is online, so that any node can serve a change once it is acknowledged.
// Machine is the protocol, and Replica drives it.
package shared

import (
	"cmp"
	"encoding/base64"
	"slices"
)

// MaxBytes bounds the names and values of a state, because each change rewrites the file on every node.
const MaxBytes = 16 << 20

// Kind is the type of an entry.
type Kind string

// The kinds of entries.
const (
	User    Kind = "user"
	Library Kind = "library"
	Setting Kind = "setting"
	Shape   Kind = "shape"   // see cluster/membership/shape
	Archive Kind = "archive" // see cluster/recovery/feedserver
	Search  Kind = "search"  // see cluster/search/catalog
	Restore Kind = "restore" // the record of sextant cluster restore --once
)

// RestoreEntry names the only entry of the kind Restore. It is written once; a further attempt gets an error with RestoredCode.
const RestoreEntry, RestoredCode = "finished", "RESTORED"

// SearchEntry names the only entry of the kind Search.
const SearchEntry = "indexes"

// Text is a string of arbitrary bytes, which JSON carries in base64.
type Text string

// MarshalText implements encoding.TextMarshaler.
func (t Text) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(t)), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Text) UnmarshalText(text []byte) error {
	decoded, err := base64.StdEncoding.AppendDecode(nil, text)
	*t = Text(decoded)
	return err
}

// Key names an entry.
type Key struct {
	Kind Kind `json:"kind"`
	Name Text `json:"name"`
}

// Compare orders keys by kind and name.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Kind, o.Kind), cmp.Compare(k.Name, o.Name))
}

// Entry is one user, library or setting.
type Entry struct {
	Key
	Value Text `json:"-"` // follows the JSON; see encode
	// Deleted marks a tombstone, which hides a local user or library of the same name.
	Deleted bool `json:"deleted,omitempty"`
	// Version is the version of the state that last wrote the entry, or 0 for a tombstone that is only a digest.
	Version uint64 `json:"version"`
}

// State is the value of the register. It is immutable.
type State struct {
	Version uint64  `json:"version"`
	Entries []Entry `json:"entries,omitempty"` // sorted by key
	// Proposers has the round of each member's last change, by which a retried proposal finds that it has taken effect.
	Proposers map[string]uint64 `json:"proposers,omitempty"`
	// Voters are the configurations whose quorums decide, oldest first; see voters.go. A state of release 0.3.0 has none.
	Voters []Config `json:"voters,omitempty"`
	// Provisional marks a state that began empty while a member was silent, and that such a member may replace; see branch.go.
	Provisional bool `json:"provisional,omitempty"`
}

func search(entries []Entry, k Key) (int, bool) {
	return slices.BinarySearchFunc(entries, k, func(e Entry, k Key) int { return e.Compare(k) })
}

// Get returns an entry, which may be a tombstone.
func (s State) Get(kind Kind, name string) (Entry, bool) {
	if i, ok := search(s.Entries, Key{kind, Text(name)}); ok {
		return s.Entries[i], true
	}
	if kind == User && s.hasDigestOf(name) {
		return Entry{Key: Key{kind, Text(name)}, Deleted: true}, true
	}
	return Entry{}, false
}

// Of returns the entries of one kind, without the tombstones that are only digests. The caller must not modify them.
func (s State) Of(kind Kind) []Entry {
	first, _ := search(s.Entries, Key{Kind: kind})
	end, _ := search(s.Entries, Key{Kind: kind + "\x00"})
	return s.Entries[first:end]
}

// affectsClients reports whether the state has been used for more than the cluster's shape, archive and restore record.
func (s State) affectsClients() bool {
	return s.Version > 0 && (len(s.Entries) == 0 || len(s.Entries) > len(s.Of(Shape))+len(s.Of(Archive))+len(s.Of(Restore)))
}

// Bytes is the size of the names and values.
func (s State) Bytes() (n int) {
	for _, e := range s.Entries {
		n += len(e.Name) + len(e.Value)
	}
	return n
}

// delta returns s without the values that it has kept from an earlier version.
func (s State) delta(baseVersion uint64) *State {
	s.Entries = slices.Clone(s.Entries)
	for i, e := range s.Entries {
		if e.Version <= baseVersion {
			s.Entries[i].Value = ""
		}
	}
	return &s
}

// complete is the inverse of delta.
func (s State) complete(base State) State {
	s.Entries = slices.Clone(s.Entries)
	for i, e := range s.Entries {
		if kept, ok := base.Get(e.Kind, string(e.Name)); ok && e.Version <= base.Version {
			s.Entries[i].Value = kept.Value
		}
	}
	return s
}

// Draft is the next version of a state.
type Draft struct {
	State
	changed bool
}

// Edit starts the next version.
func (s State) Edit() *Draft {
	s.Version++
	s.Entries = slices.Clone(s.Entries)
	return &Draft{State: s}
}

// Set writes an entry.
func (d *Draft) Set(kind Kind, name, value string) {
	d.put(Entry{Key: Key{kind, Text(name)}, Value: Text(value)})
}

// Delete writes a tombstone.
func (d *Draft) Delete(kind Kind, name string) {
	d.put(Entry{Key: Key{kind, Text(name)}, Deleted: true})
}

// Release removes an entry, and reports whether it existed.
func (d *Draft) Release(kind Kind, name string) bool {
	i, ok := search(d.Entries, Key{kind, Text(name)})
	if ok {
		d.Entries, d.changed = slices.Delete(d.Entries, i, i+1), true
	}
	return kind == User && d.releaseDigest(name) || ok
}

func (d *Draft) put(e Entry) {
	e.Version, d.changed = d.Version, true
	if i, ok := search(d.Entries, e.Key); ok {
		d.Entries[i] = e
	} else {
		d.Entries = slices.Insert(d.Entries, i, e)
	}
}
