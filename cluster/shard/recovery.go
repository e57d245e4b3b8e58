package shard

// Record is what a process leaves behind about its data files. The zero value describes a crash.
type Record struct {
	// Proof says that the files hold every acknowledged write. It is Files.Stamp after a final save,
	// ProofAlways, or "".
	Proof string `json:"proof,omitempty"`
	// Departure is set by a cluster node's clean shutdown, with or without a final save.
	*Departure
}

// ProofAlways is Record.Proof for as long as appendfsync always is in force. It survives a crash.
const ProofAlways = "always\n"

// Departure is a cluster node's position in its shard at a clean shutdown.
type Departure struct {
	// The driver copies these two from Files after its last write.
	AppendOnly  bool   `json:"appendonly"`
	Fingerprint string `json:"fingerprint"`

	Led       uint64 `json:"led"`       // the epoch in which the node led when the shutdown began; 0 on a replica
	Unchanged uint64 `json:"unchanged"` // core.Local.Unchanged
	Offset    int64  `json:"offset"`    // the final replication offset, including the PINGs that an AOF omits
}

// Files describes the data files without loading them.
type Files struct {
	AppendOnly bool // the appendonly directive
	HasAOF     bool
	// Stamp changes with any write to the files. Fingerprint identifies their content, and survives a copy
	// of the directory. Each is "" if there is no file or it cannot be read.
	Stamp, Fingerprint string
}

// describes reports whether the departure is about the kind of file that the start loads. The start that creates an AOF loads the
// RDB file.
func (d *Departure) describes(now Files) bool {
	return d.AppendOnly == now.AppendOnly || now.AppendOnly && !now.HasAOF
}

// Recovery is what the last shutdown proves about the data files. The zero value describes a crash.
type Recovery struct {
	Complete     bool   // core.Boot.DataComplete
	Replaced     bool   // an operator has replaced the files since a clean shutdown
	RestoredFrom uint64 // core.Boot.RestoredFrom
	LedIn        uint64 // core.Boot.LedIn
	Unchanged    uint64 // core.Local.Unchanged at the shutdown
	Offset       int64  // Departure.Offset if the files are complete, else 0
}

// Recover compares the data files with the record of the last process. It uses cfg.Cluster and cfg.Strict.
func Recover(cfg Config, last Record, now Files) Recovery {
	var r Recovery
	if last.Proof == ProofAlways {
		// This proof cannot show that the files were cut short. An async cluster compares copies instead.
		r.Complete = now.AppendOnly && now.HasAOF && (!cfg.Cluster || cfg.Strict)
	} else {
		r.Complete = last.Proof != "" && last.Proof == now.Stamp
	}
	switch d := last.Departure; {
	case !cfg.Cluster || d == nil || now.Fingerprint == "" || !d.describes(now):
	case d.Fingerprint != now.Fingerprint:
		return Recovery{Replaced: true, RestoredFrom: d.Led}
	default:
		r.LedIn, r.Unchanged = d.Led, d.Unchanged
		if r.Complete {
			r.Offset = d.Offset
		}
	}
	return r
}
