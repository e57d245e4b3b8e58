// Package metadata routes the state that a shard replicates and persists beside its keys. A record is a JSON object with one member
// for each section that it changes. Records travel in the replication stream, the AOF and RDB files; see docs/internals/formats.md.
package metadata

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/store/rdb"
)

// Section is one named part of the metadata. Its methods must be safe for concurrent use.
//
// A primary changes its own state and journals Command under one hold of a stripe, so that a snapshot has both or neither.
type Section interface {
	// Apply validates and applies a change or a snapshot, from the primary or a data file. It must not retain value.
	Apply(value []byte) error
	// Snapshot returns the JSON value that rebuilds the section after Clear, or nil if it is empty. All stripes are held.
	Snapshot() []byte
	// Clear empties the section on this node only, because the node's data is being replaced.
	Clear()
}

// Root is the section of slot migration. Its released format has no name: its fields are members of the record itself, and always
// include rootMember. It receives whole records, and ignores the other members.
type Root interface {
	Apply(record []byte, fromPrimary bool) error
	// Replace installs the snapshot of a full sync, or nil. Unlike Clear, it also drops what the cluster state file holds.
	Replace(record []byte) error
	Snapshot() []byte
	Clear()
}

const rootMember = "writer"

// Named is a section with the name of its member, which consists of lower-case letters and underscores.
type Named struct {
	Name string
	Section
}

// Set is the sections of one node. It is immutable.
type Set struct {
	root     Root
	sections []Named
}

// New returns a Set whose snapshots list the sections in the given order, followed by the fields of root.
func New(root Root, sections ...Named) *Set { return &Set{root: root, sections: sections} }

// Command returns the command that carries a change of one section to the replicas and the AOF. value is JSON.
func Command(name string, value []byte) [][]byte {
	return rdb.MigrationCommand(encode([]member{{name, value}}))
}

// Apply applies a record from the replication stream or a data file. It ignores unknown sections.
func (s *Set) Apply(record []byte, fromPrimary bool) error {
	hasRoot, err := s.applySections(record)
	if err != nil || !hasRoot {
		return err
	}
	return s.root.Apply(record, fromPrimary)
}

// Replace installs the record of a full sync, which is nil if all sections of the primary are empty.
func (s *Set) Replace(record []byte) error {
	s.clearSections()
	if record != nil {
		hasRoot, err := s.applySections(record)
		if err != nil {
			return err
		}
		if !hasRoot {
			record = nil
		}
	}
	return s.root.Replace(record)
}

func (s *Set) applySections(record []byte) (hasRoot bool, err error) {
	members, err := decode(record)
	if err != nil {
		return false, fmt.Errorf("invalid migration record: %w", err)
	}
	for _, m := range members {
		hasRoot = hasRoot || m.name == rootMember
		if i := slices.IndexFunc(s.sections, func(n Named) bool { return n.Name == m.name }); i >= 0 {
			if err := s.sections[i].Apply(m.value); err != nil {
				return false, err
			}
		}
	}
	return hasRoot, nil
}

// Clear empties all sections on this node only.
func (s *Set) Clear() {
	s.root.Clear()
	s.clearSections()
}

func (s *Set) clearSections() {
	for _, section := range s.sections {
		section.Clear()
	}
}

// Snapshot returns the record that rebuilds all sections, or nil if they are empty. REQUIRES: all stripes are held.
func (s *Set) Snapshot() []byte {
	root := s.root.Snapshot()
	var members []member
	for _, section := range s.sections {
		if value := section.Snapshot(); value != nil {
			members = append(members, member{section.Name, value})
		}
	}
	if len(members) == 0 {
		return root
	}
	if root != nil {
		fields, err := decode(root)
		if err != nil {
			panic("metadata: invalid snapshot of the root section: " + err.Error())
		}
		members = append(members, fields...)
	}
	return encode(members)
}
