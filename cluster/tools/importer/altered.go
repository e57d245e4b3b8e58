package importer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
)

// alteredKeys are the keys whose values the target cannot represent exactly, each with its first difference.
type alteredKeys map[replay.Key]string

// withCopies replaces each step that involves an altered, copyOnly or left-out key, or its family, with copies. That keeps the list of
// altered keys exact.
func (f *follower) withCopies(steps []replay.Step) []replay.Step {
	needsCopies := func(key replay.Key) bool { return f.altered[key] != "" || f.copyOnly[key] }
	replayable := func(key replay.Key) bool {
		if f.isLinked(key) {
			return !f.isLeftOut(key) && !slices.ContainsFunc(f.rules.Family(key), needsCopies)
		}
		return !needsCopies(key)
	}
	for i, step := range steps {
		if replayable(step.Key) && (step.Move == nil || replayable(step.Move.To)) {
			continue
		}
		steps[i] = (replay.Step{Key: step.Key})
		if step.Move != nil {
			steps = append(steps, replay.Step{Key: step.Move.To})
		}
	}
	return steps
}

// forget drops the keys of one database, or of replay.AllDatabases.
func (a alteredKeys) forget(db int) {
	maps.DeleteFunc(a, func(key replay.Key, _ string) bool { return db == replay.AllDatabases || key.DB == db })
}

// maxTrackedAltered bounds the memory of a shard's alteredKeys, unless ImportOptions.MaxAltered is higher.
const maxTrackedAltered = 1_000_000

const alteredAdvice = "Correct or delete those keys on the source, or accept them with --max-altered."

// errAltered ends an import at the cutover. Until then, the operator can correct the keys on the source.
var errAltered = errors.New("cannot be copied exactly")

// checkLimit ends the copy if the list becomes too long to keep.
func (a alteredKeys) checkLimit(allowed int) error {
	if limit := max(allowed, maxTrackedAltered); len(a) > limit {
		return session.Errorf(alteredAdvice, "more than %d keys cannot be copied exactly", limit)
	}
	return nil
}

// checkAltered returns errAltered if a shard has more altered keys than allowed.
func checkAltered(shards []ShardStatus, allowed int) error {
	worst := slices.MaxFunc(shards, func(a, b ShardStatus) int { return cmp.Compare(a.Altered, b.Altered) })
	if worst.Altered > allowed {
		return fmt.Errorf("%s of %s %w, and --max-altered is %d", plural.Count(worst.Altered, "key"), worst.Addr, errAltered, allowed)
	}
	return nil
}

// reportAltered names all altered keys. REQUIRES: the followers have stopped.
func (im *importer) reportAltered() {
	for _, f := range im.followers {
		for _, line := range f.altered.describeAll() {
			im.report(ImportStatus{Event: line})
		}
	}
}

func (a alteredKeys) describe(key replay.Key) string {
	return fmt.Sprintf("key %q in database %d is not copied exactly: %s", key.Name, key.DB, a[key])
}

func (a alteredKeys) describeAll() (lines []string) {
	for key := range a {
		lines = append(lines, a.describe(key))
	}
	slices.Sort(lines)
	return lines
}

// store queues a key's whole state for the target. rec is nil for a missing key.
func (f *follower) store(key replay.Key, rec *rdb.Record) {
	f.replayer.Blessings = f.replayer.Blessings || rec != nil && rec.Blessed
	f.target.store(key, rec, f.replayer.Blessings)
	f.vectors.copied(key, rec)
	f.changes.Remove(key)
	known := f.altered[key] != ""
	if rec == nil || rec.Altered == "" {
		delete(f.altered, key)
		return
	}
	f.altered[key] = rec.Altered
	if !known && len(f.altered) <= namedRepairs {
		f.eventf("warning: %s", f.altered.describe(key))
	}
}
