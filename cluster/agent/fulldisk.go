package agent

import (
	"bytes"
	"errors"
	"slices"
	"syscall"

	"github.com/sextantdb/sextant/cluster/topology"
)

func diskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// appendInstead replaces a rewrite that failed with cause for lack of space. It atomically appends the difference
// from the records in before, which the file holds, and so uses the space that is reserved behind the file.
// It returns cause if the file has no generation to append to.
func (s *stateFile) appendInstead(before []topology.Record, cause error) error {
	after := s.live()
	if s.gen == 0 {
		return cause
	}
	old := make(map[string]string, len(before))
	for _, r := range before {
		old[r.Key] = r.Value
	}
	var changes []topology.Record
	for _, r := range after {
		if old[r.Key] != r.Value {
			changes = append(changes, r)
		}
	}
	for _, r := range before {
		if _, kept := s.at[r.Key]; !kept && r.Value != "" {
			changes = append(changes, topology.Record{Key: r.Key})
		}
	}
	s.whole = s.size // postpones the next compaction
	// The header must never name an older format than the records need.
	if hasProtocol(after) && !hasProtocol(before) {
		if err := s.replaceHeader(after); err != nil {
			return err
		}
	}
	if err := s.appendAtomically(changes); err != nil {
		return err
	}
	if hasProtocol(before) && !hasProtocol(after) {
		return s.replaceHeader(after)
	}
	return nil
}

// appendAtomically makes either all records durable or, after a power failure, none. The records of a whole
// state are not ordered so that every prefix is safe.
func (s *stateFile) appendAtomically(records []topology.Record) error {
	if len(records) == 0 {
		return s.sync()
	}
	b := s.log.Append(nil, records...)
	start, first := s.size, b[0]
	b[0] = topology.Uncommitted
	if err := s.append(b, true); err != nil {
		return err
	}
	return s.overwrite([]byte{first}, start)
}

// replaceHeader overwrites the first line with the one for records, which has the same length.
func (s *stateFile) replaceHeader(records []topology.Record) error {
	header, _, _ := bytes.Cut(new(topology.Log).Begin(s.gen, records), []byte{'\n'})
	return s.overwrite(header, 0)
}

// overwrite durably replaces bytes of the file. It is atomic if they lie within one sector.
func (s *stateFile) overwrite(b []byte, offset int64) error {
	if _, err := s.f.WriteAt(b, offset); err != nil {
		return err
	}
	s.lagging = true
	return s.sync()
}

func hasProtocol(records []topology.Record) bool {
	return slices.ContainsFunc(records, func(r topology.Record) bool { return r.Key == topology.ProtocolKey && r.Value != "" })
}
