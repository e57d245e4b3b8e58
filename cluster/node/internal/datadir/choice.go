package datadir

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/shard"
)

// A directory can hold both an AOF and an RDB file. This file decides which of them has the newer data. snapshots.go collects the facts.

// choice is the data that a start with an AOF loads.
type choice uint8

const (
	chooseAOF choice = iota
	chooseRDB        // and set the AOF aside
	chooseNeither
	chooseNoAOF // load the RDB file, and leave the AOF alone
)

// knownSnapshot is an RDB file that a server has saved or accepted beside the AOF.
type knownSnapshot struct {
	// Fingerprint is "" if there was no file, and anyFingerprint while one is being replaced.
	Fingerprint string `json:"fingerprint"`
	// Supersedes is the stamp of the AOF if the file has newer data than that AOF, and otherwise "".
	Supersedes string `json:"supersedes,omitempty"`
}

const anyFingerprint = "*"

// snapshotRecord relates the RDB file to the AOF. The zero value is what Redis and releases before 0.12.0 leave.
type snapshotRecord struct {
	DBFilename string          `json:"dbfilename,omitempty"`
	Snapshots  []knownSnapshot `json:"snapshots,omitempty"`
	// Stopped is the stamp of the AOF after a clean shutdown.
	Stopped string `json:"stopped,omitempty"`
}

func (r snapshotRecord) find(fingerprint string) (_ knownSnapshot, found bool) {
	i := slices.IndexFunc(r.Snapshots, func(s knownSnapshot) bool { return s.Fingerprint == fingerprint || s.Fingerprint == anyFingerprint })
	if i < 0 {
		return knownSnapshot{}, false
	}
	return knownSnapshot{fingerprint, r.Snapshots[i].Supersedes}, true
}

// bothFiles is what a start knows about the two.
type bothFiles struct {
	record      snapshotRecord
	stamp       string // of the AOF; "" if there is none
	fingerprint string // of the RDB file; "" if there is none
	rdbIsLater  bool   // by the modification times, which a copy may have changed
	// savedLast means that the RDB file is later, and that a server without an AOF has saved it at its shutdown.
	savedLast bool
	// shared means that a server with another AOF in this directory has saved the RDB file.
	shared bool
}

// defaultAOF is what a start knows if appendonly is only a default. Earlier releases then ignored the AOF, so the start needs evidence
// to load it.
type defaultAOF struct {
	bothFiles
	owned     bool   // the AOF has this server's owner file, which outlasts a rollback
	neighbors bool   // another server seems to use the directory
	proof     string // shard.Record.Proof of the last run
}

func (f defaultAOF) choose() choice {
	recorded, explicit := len(f.record.Snapshots) > 0, f.bothFiles.choose()
	switch {
	case !f.owned && (f.neighbors || !recorded && !f.rdbIsLater):
		return chooseNoAOF
	case !f.owned && !recorded:
		return chooseRDB
	case !recorded && explicit == chooseAOF && f.mayHaveRunWithoutAOF(): // an earlier release has deleted the record
		return chooseNeither
	}
	return explicit
}

func (f defaultAOF) mayHaveRunWithoutAOF() bool {
	if f.proof == "" { // it has crashed
		return f.rdbIsLater
	}
	return f.fingerprint != "" && f.proof != f.stamp && f.proof != shard.ProofAlways
}

func (f bothFiles) choose() choice {
	known, found := f.record.find(f.fingerprint)
	otherServerWroteAOF := f.record.Stopped != "" && f.record.Stopped != f.stamp
	switch {
	case f.stamp == "" || f.fingerprint == "":
		return chooseAOF
	case found && known.Supersedes == f.stamp:
		return chooseRDB
	case found || f.shared:
		return chooseAOF
	case f.savedLast:
		return chooseRDB
	case len(f.record.Snapshots) == 0 || otherServerWroteAOF:
		return chooseAOF
	}
	return chooseNeither
}
