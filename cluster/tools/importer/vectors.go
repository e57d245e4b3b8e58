package importer

import (
	"context"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// vectorSets tracks the vector sets of a source shard. Redis does not replicate a VADD that replaces an element, so after any VADD
// every set may differ from the target's. One follower owns it.
type vectorSets struct {
	keys  map[replay.Key]bool // may also hold keys that are no longer vector sets
	stamp string              // the vectorStamp from before all sets were last read
}

var stampQuery = []string{"INFO", "server", "commandstats"}

// vectorStamp returns a text that changes whenever the primary runs VADD.
func (s *sourceShard) vectorStamp(ctx context.Context) (string, error) {
	info, err := s.primary.Info(ctx, stampQuery...)
	return strings.Join([]string{info["run_id"], info["cmdstat_VADD"], info["cmdstat_vadd"], info["cmdstat_config|resetstat"]}, " "), err
}

// snapshotStamp returns a vectorStamp that precedes the snapshot of the next full sync, or "" if the sync may join a running one.
func (s *sourceShard) snapshotStamp(ctx context.Context) (string, error) {
	stamp, err := s.vectorStamp(ctx)
	if err != nil {
		return "", err
	}
	if info, err := s.primary.Info(ctx, "INFO", "persistence"); err != nil || session.Vitals(info).Snapshotting() {
		return "", err
	}
	return stamp, nil
}

func isVectorSet(rec *rdb.Record) bool { return rec != nil && rec.Value.Type == value.VectorSet }

// copied records the value that a key has on the source. rec is nil for a missing key.
func (v *vectorSets) copied(key replay.Key, rec *rdb.Record) {
	if isVectorSet(rec) {
		v.keys[key] = true
	} else {
		delete(v.keys, key)
	}
}

// observe records a step of the stream. skipped means that a later copy of the key supersedes the step.
func (v *vectorSets) observe(step replay.Step, skipped bool) {
	if step.Move != nil && v.keys[step.Key] {
		v.keys[step.Move.To] = true
	}
	switch {
	case step.Argv == nil:
	case step.Argv[0] == "VADD":
		v.keys[step.Key] = true
	case step.Argv[0] == "UNLINK" && !skipped:
		delete(v.keys, step.Key)
	}
}

// refresh marks all sets as stale if stamp is new. REQUIRES: the stream has reached an offset that was read after stamp.
func (v *vectorSets) refresh(stamp string, x *replay.Exceptions) {
	if stamp != v.stamp {
		for key := range v.keys {
			x.MarkStale(key)
		}
		v.stamp = stamp
	}
}
