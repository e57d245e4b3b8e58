package datadir

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
)

// shutdownRecord stores the shard.Record that the next start compares with the data files.
//
// A cluster node keeps it as JSON beside its state file, so that it stays in place when an operator
// restores the data files. Any other node has only a proof, and keeps that beside its RDB file, as all
// nodes did up to release 0.2.0.
type shutdownRecord struct {
	fs fileSystem // immutable

	mu     sync.Mutex // held during file operations; a leaf
	record shard.Record

	proofDrops atomic.Uint64 // calls of dropProof; incremented under mu
}

const proofSuffix = ".complete"

func recordPath(v Settings) string { return v.StateFile + ".shutdown" }
func proofPath(v Settings) string  { return v.rdbPath() + proofSuffix }

func recordDirs(v Settings) []string {
	return slices.Compact([]string{filepath.Dir(proofPath(v)), filepath.Dir(recordPath(v))})
}

// read returns the record of the last process. A missing or torn file counts as a crash.
func (s *shutdownRecord) read(v Settings) shard.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.Cluster {
		s.record = s.readRecordFile(v)
	}
	if s.record.Proof != "" && s.earlierReleaseRanLast(v) {
		s.record = shard.Record{}
	}
	if s.record.Proof == "" {
		proof, _ := s.fs.readFile(proofPath(v))
		s.record.Proof = string(proof)
	}
	return s.record
}

func (s *shutdownRecord) readRecordFile(v Settings) (r shard.Record) {
	if text, err := s.fs.readFile(recordPath(v)); err != nil || json.Unmarshal(text, &r) != nil {
		return shard.Record{}
	}
	return r
}

// earlierReleaseRanLast detects a rollback. Release 0.1.0 acknowledges writes without retracting the proof
// in the record file. Like 0.2.0, it drops the save count from the state file.
func (s *shutdownRecord) earlierReleaseRanLast(v Settings) bool {
	text, _ := s.fs.readFile(v.StateFile)
	state, err := topology.Decode(text, false)
	return err != nil || !slices.ContainsFunc(state.Records, func(r topology.Record) bool {
		return r.Key == "self" && strings.Contains(r.Value, " saves=")
	})
}

// setProof records that the data files are complete.
func (s *shutdownRecord) setProof(v Settings, proof string) error {
	return s.add(v, func(r *shard.Record) { r.Proof = proof })
}

// setProofUnlessDropped is setProof, except that it does nothing if proofDrops no longer equals drops.
func (s *shutdownRecord) setProofUnlessDropped(v Settings, proof string, drops uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proofDrops.Load() != drops {
		return nil
	}
	return s.addLocked(v, func(r *shard.Record) { r.Proof = proof })
}

func (s *shutdownRecord) dropProof(v Settings) error {
	err := s.retract(v, func(r *shard.Record) {
		r.Proof = ""
		s.proofDrops.Add(1)
	})
	if isReadOnly(err) && !v.Cluster && !v.AppendOnly { // only elections and the load of an AOF rely on the proof
		return nil
	}
	return err
}

// add keeps the previous record if it fails.
func (s *shutdownRecord) add(v Settings, change func(*shard.Record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addLocked(v, change)
}

func (s *shutdownRecord) addLocked(v Settings, change func(*shard.Record)) error {
	r := s.record
	change(&r)
	if err := s.storeRecord(v, r); err != nil {
		return fmt.Errorf("writing the shutdown record: %w", err)
	}
	s.record = r
	return nil
}

// retract removes the whole record if the rest cannot be written, because that needs no disk space.
func (s *shutdownRecord) retract(v Settings, change func(*shard.Record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.record)
	if s.storeRecord(v, s.record) == nil {
		return nil
	}
	s.record = shard.Record{}
	if err := s.storeRecord(v, s.record); err != nil {
		return fmt.Errorf("removing the shutdown record: %w", err)
	}
	return nil
}

// storeRecord writes the file of this node's mode, and removes a proof that the other mode has left.
func (s *shutdownRecord) storeRecord(v Settings, r shard.Record) error {
	if !v.Cluster {
		if s.readRecordFile(v).Proof == shard.ProofAlways { // any other proof ends with the next change of the files
			if err := s.fs.removeDurably(recordPath(v)); err != nil {
				return err
			}
		}
		return s.fs.replaceDurably(proofPath(v), r.Proof)
	}
	var text string
	if r != (shard.Record{}) {
		encoded, err := json.Marshal(r)
		if err != nil {
			return err
		}
		text = string(encoded) + "\n"
	}
	if err := s.fs.replaceDurably(recordPath(v), text); err != nil {
		return err
	}
	return s.fs.removeDurably(proofPath(v))
}
