package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/disk"
)

// shutdownRecord stores the shard.Record that the next start compares with the data files.
//
// A cluster node keeps it as JSON beside its state file, so that it stays in place when an operator
// restores the data files. Any other node has only a proof, and keeps that beside its RDB file, as all
// nodes did up to release 0.2.0.
type shutdownRecord struct {
	mu     sync.Mutex // held during file operations; a leaf
	record shard.Record

	proofDrops atomic.Uint64 // calls of dropProof; incremented under mu
}

func recordPath(v *Values) string { return v.Path(v.ClusterConfigFile) + ".shutdown" }
func proofPath(v *Values) string  { return v.Path(v.DBFilename) + ".complete" }

// read returns the record of the last process. A missing or torn file counts as a crash.
func (s *shutdownRecord) read(v *Values) shard.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.ClusterEnabled {
		s.record = readRecordFile(v)
	}
	if s.record.Proof != "" && earlierReleaseRanLast(v) {
		s.record = shard.Record{}
	}
	if s.record.Proof == "" {
		proof, _ := os.ReadFile(proofPath(v))
		s.record.Proof = string(proof)
	}
	return s.record
}

func readRecordFile(v *Values) (r shard.Record) {
	if text, err := os.ReadFile(recordPath(v)); err != nil || json.Unmarshal(text, &r) != nil {
		return shard.Record{}
	}
	return r
}

// earlierReleaseRanLast detects a rollback. Release 0.1.0 acknowledges writes without retracting the proof
// in the record file. Like 0.2.0, it drops the save count from the state file.
func earlierReleaseRanLast(v *Values) bool {
	text, _ := os.ReadFile(v.Path(v.ClusterConfigFile))
	state, err := topology.Decode(text, false)
	return err != nil || !slices.ContainsFunc(state.Records, func(r topology.Record) bool {
		return r.Key == "self" && strings.Contains(r.Value, " saves=")
	})
}

// setProof records that the data files are complete.
func (s *shutdownRecord) setProof(v *Values, proof string) error {
	return s.add(v, func(r *shard.Record) { r.Proof = proof })
}

// setProofUnlessDropped is setProof, except that it does nothing if proofDrops no longer equals drops.
func (s *shutdownRecord) setProofUnlessDropped(v *Values, proof string, drops uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proofDrops.Load() != drops {
		return nil
	}
	return s.addLocked(v, func(r *shard.Record) { r.Proof = proof })
}

// dropProof must return before the node acknowledges a write that the proof does not cover.
func (s *shutdownRecord) dropProof(v *Values) error {
	return s.retract(v, func(r *shard.Record) {
		r.Proof = ""
		s.proofDrops.Add(1)
	})
}

// dropDeparture must return before the node changes its data files, or the next start would take them for a restore.
func (s *shutdownRecord) dropDeparture(v *Values) error {
	return s.retract(v, func(r *shard.Record) { r.Departure = nil })
}

// add keeps the previous record if it fails.
func (s *shutdownRecord) add(v *Values, change func(*shard.Record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addLocked(v, change)
}

func (s *shutdownRecord) addLocked(v *Values, change func(*shard.Record)) error {
	r := s.record
	change(&r)
	if err := storeRecord(v, r); err != nil {
		return fmt.Errorf("writing the shutdown record: %w", err)
	}
	s.record = r
	return nil
}

// retract removes the whole record if the rest cannot be written, because that needs no disk space.
func (s *shutdownRecord) retract(v *Values, change func(*shard.Record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.record)
	if storeRecord(v, s.record) == nil {
		return nil
	}
	s.record = shard.Record{}
	if err := storeRecord(v, s.record); err != nil {
		return fmt.Errorf("removing the shutdown record: %w", err)
	}
	return nil
}

// storeRecord writes the file of this node's mode, and removes a proof that the other mode has left.
func storeRecord(v *Values, r shard.Record) error {
	if !v.ClusterEnabled {
		if readRecordFile(v).Proof == shard.ProofAlways { // any other proof ends with the next change of the files
			if err := removeDurably(recordPath(v)); err != nil {
				return err
			}
		}
		return replaceDurably(proofPath(v), r.Proof)
	}
	var text string
	if r != (shard.Record{}) {
		encoded, err := json.Marshal(r)
		if err != nil {
			return err
		}
		text = string(encoded) + "\n"
	}
	if err := replaceDurably(recordPath(v), text); err != nil {
		return err
	}
	return removeDurably(proofPath(v))
}

// replaceDurably replaces a file atomically, or removes it if text is empty.
func replaceDurably(path, text string) error {
	if text == "" {
		return removeDurably(path)
	}
	if err := config.ReplaceFile(path, text); err != nil {
		return err
	}
	_ = os.Chmod(path, 0o644) // as the data files, for backup jobs; some file systems have no modes
	return nil
}

// removeDurably removes a file, if it exists, and syncs its directory.
func removeDurably(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return disk.OS{}.SyncDir(filepath.Dir(path))
}
