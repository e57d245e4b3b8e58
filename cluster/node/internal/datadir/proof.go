package datadir

import (
	"errors"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/shard"
)

// Inspect adds the state of the data files to cfg, before they are loaded.
func (d *Dir) Inspect(cfg shard.Config) shard.Config {
	v := d.settings()
	last, files := d.lastRun.read(v), shard.Files{AppendOnly: v.AppendOnly, HasAOF: d.LoadsAOF()}
	files.Stamp, _ = d.stamp(v) // the load reports errors
	if last.Departure != nil {
		files.Fingerprint, _ = d.fingerprint(v)
	}
	cfg.Recovery = shard.Recover(cfg, last, files)
	switch {
	case cfg.Recovery.RestoredFrom != 0:
		d.log.Warning("The data files were replaced after the last shutdown. Attempting a restore of this shard.")
	case cfg.Recovery.Replaced:
		d.log.Warning("The data files were replaced after the last shutdown, but this node was a replica: its primary's data will overwrite them.")
	}
	if cfg.Cluster {
		at := d.End()
		if at != nil && files.HasAOF {
			at.Offset = max(at.Offset, cfg.Recovery.Offset) // an AOF omits PINGs
		}
		cfg.Files = PositionOf(at)
	}
	return cfg
}

// MarkComplete records after a final save that the data files are complete.
func (d *Dir) MarkComplete() error {
	v := d.settings()
	if v.AppendOnly && d.aof.Waiting() { // a forced shutdown: the manifest still names earlier data
		return nil
	}
	stamp, err := d.stamp(v)
	if err != nil {
		return err
	}
	if err = d.lastRun.setProof(v, stamp); IsFull(err) { // the data is safe without the proof
		d.log.Warn("The next start will count as one after a crash: {error}", zap.Error(err))
		return nil
	}
	return err
}

// RecordDeparture must run after the last write to the data files.
func (d *Dir) RecordDeparture(at shard.Departure) {
	v := d.settings()
	fingerprint, err := d.fingerprint(v)
	if err == nil {
		at.AppendOnly, at.Fingerprint = v.AppendOnly, fingerprint
		err = d.lastRun.add(v, func(r *shard.Record) { r.Departure = &at })
	}
	if err != nil {
		d.log.Warn("Cannot write the shutdown record, so replaced data files will not count as a restore: {error}", zap.Error(err))
	}
}

// DropDeparture must return before the node changes its data files, or the next start would take them for a restore.
func (d *Dir) DropDeparture() error {
	return d.lastRun.retract(d.settings(), func(r *shard.Record) { r.Departure = nil })
}

// DropProof must return before the node acknowledges a write that the proof does not cover.
func (d *Dir) DropProof() error { return d.lastRun.dropProof(d.settings()) }

// RenewProof drops the proof, or replaces it with shard.ProofAlways. At startup it runs just before the
// node acknowledges writes, so a failed start keeps the proof.
func (d *Dir) RenewProof() error {
	v := d.settings()
	if d.syncsAlways(v) {
		if err := d.lastRun.setProof(v, shard.ProofAlways); !IsFull(err) {
			return err
		}
	}
	return d.lastRun.dropProof(v)
}

// MarkAlways sets shard.ProofAlways after a policy change, once all earlier writes are on disk. If the policy
// changes again or the AOF is restarted during the flush, the proof stays dropped.
func (d *Dir) MarkAlways() {
	drops := d.lastRun.proofDrops.Load()
	v := d.settings()
	if !d.syncsAlways(v) || d.aof.Flush(true) != nil {
		return
	}
	if err := d.lastRun.setProofUnlessDropped(v, shard.ProofAlways, drops); err != nil {
		d.log.Warn("{error}", zap.Error(err))
	}
}

// syncsAlways reports whether appendfsync always applies to a complete AOF. The directive alone does not show
// that: it is set before the AOF is enabled, and while the node loads or has damaged files.
func (d *Dir) syncsAlways(v Settings) bool {
	return v.AppendOnly && v.FsyncAlways && d.aof.Complete()
}

// AOFComplete has the contract of persist.AOFObserver.Complete.
func (d *Dir) AOFComplete(complete bool) {
	if complete {
		d.aofIsCurrent()
		d.MarkAlways()
	} else if err := d.DropProof(); err != nil {
		d.log.Warn("{error}", zap.Error(err))
	}
}

// Moved drops the proof in both directories after CONFIG SET dir, since neither is current.
func (d *Dir) Moved(from, to Settings) error {
	return errors.Join(d.lastRun.dropProof(from), d.lastRun.dropProof(to))
}
